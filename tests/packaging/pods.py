"""As much of Kubernetes as it takes to run the chart: pods with their rendered arguments,
environment, user, volumes and probes, each with a network namespace and a new address for each
life; a name server; a service; jobs; the backup; and the StatefulSet controller's order of work.
Pods have two addresses, but as with a service of one family, the name server knows only the IPv4
one.

Waits are shortened: probes run every 50 ms, a dead pod leaves the service at once, preStop lasts
0.3 s, and minReadySeconds 1 s. StatefulSets are updated one after the other.
Resource limits and scheduling are not simulated. Runs inside the namespaces of chart.sh.
"""
import base64
import functools
import http.client
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time

import yaml
from fixtures.harness import BINARY, ROOT, check, run, wait_for

CHART = ROOT / "packaging/helm/holdfast"
NAMESPACE = "shop"
SEARCH = f"{NAMESPACE}.svc.cluster.local"
BRIDGE = "10.77.0.1"
IMAGE_ENV = {"PATH": "/bin-of-image", "HOLDFAST_DEFAULT_BIND": "* -::*"}
ADDRESSES = (f"10.77.{n // 250}.{n % 250 + 2}" for n in itertools.count())
NAMES = {}  # what the name server answers


@functools.cache
def chart_in_an_empty_cluster():
    """A copy that takes Helm to have a cluster, in which it finds nothing."""
    copy = shutil.copytree(CHART, pathlib.Path(tempfile.mkdtemp(), CHART.name))
    helpers = copy / "templates/_helpers.tpl"
    text = helpers.read_text()
    helpers.write_text(re.sub(r'(define "holdfast.canLookUp".*\n).*', r"\1yes", text))
    return copy


def render(release, *sets, chart=None):
    """The objects and the notes of a release."""
    chart = chart or chart_in_an_empty_cluster()
    out = json.loads(run("helm", "install", release, chart, "--dry-run=client", "-o", "json",
                         "-n", NAMESPACE, *(f"--set={each}" for each in sets)))
    texts = [*(hook["manifest"] for hook in out.get("hooks", [])), out["manifest"]]
    return [o for text in texts for o in yaml.safe_load_all(text) if o], out["info"]["notes"]


def expand(argument, env):
    """Replaces $(NAME) and $$ as the kubelet does."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: env[found[1]] if found[1] else "$", argument)


def serve_names(server):
    while True:
        query, client = server.recvfrom(512)
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        address, answer = NAMES.get(".".join(labels)), b""
        if address and query[at + 1:at + 3] == b"\0\1":  # type A
            answer = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton(address)
        header = bytes([0x85, 0x80 if address else 0x83, 0, 1, 0, bool(answer), 0, 0, 0, 0])
        server.sendto(query[:2] + header + query[12:at + 5] + answer, client)


def make_network():
    check(os.getpid() == 1, "run this through chart.sh")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    for command in ("link set lo up", "link add pods address 02:00:00:00:00:01 type bridge",
                    f"address add {BRIDGE}/16 dev pods", "link set pods up"):
        run("ip", *command.split())
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((BRIDGE, 53))
    threading.Thread(target=serve_names, args=(server,), daemon=True).start()


class Pod:
    """One life of a pod. It has a network and files at once, and a process after start()."""

    def __init__(self, kube, owner, ordinal):
        self.name = f"{owner['metadata']['name']}-{ordinal}"
        self.host = f"{self.name}.{owner['spec'].get('serviceName', 'none')}.{SEARCH}"
        self.template = owner["spec"]["template"]
        self.container, = self.template["spec"]["containers"]
        self.ports = {p["name"]: p["containerPort"] for p in self.container.get("ports", [])}
        self.address = next(ADDRESSES)
        self.address6 = "fd77::" + self.address
        self.link = "p" + self.address
        self.log = kube.directory / f"{self.name}.log"
        self.ready = self.ending = False
        self.process = None
        self.make_link()
        self.make_root(kube)
        self.env = dict(IMAGE_ENV)
        fields = {"metadata.name": self.name,
                  "metadata.labels['apps.kubernetes.io/pod-index']": str(ordinal)}
        for source in self.container.get("envFrom", []):
            self.env |= kube.secrets[source["secretRef"]["name"]]
        for variable in self.container["env"]:
            if "value" in variable:
                self.env[variable["name"]] = variable["value"]
                continue
            source = variable["valueFrom"]
            if "fieldRef" in source:
                self.env[variable["name"]] = fields[source["fieldRef"]["fieldPath"]]
                continue
            key = source["secretKeyRef"]
            if key["key"] in kube.secrets[key["name"]] or not key.get("optional"):
                self.env[variable["name"]] = kube.secrets[key["name"]][key["key"]]

    def make_link(self):
        run("ip", "netns", "add", self.link)
        run("ip", "link", "add", self.link, "master", "pods", "up", "type", "veth",
            "peer", "name", "eth0", "netns", self.link)
        run("ip", "-n", self.link, "-batch", "-",
            input=f"link set lo up\naddress add {self.address}/16 dev eth0\n"
                  f"address add {self.address6}/64 dev eth0 nodad\nlink set eth0 up\n")

    def make_root(self, kube):
        """The pod's user can write nowhere but on its volumes."""
        self.root = kube.directory / self.link
        (self.root / "etc").mkdir(parents=True)
        (self.root / "etc/hosts").write_text("".join(
            f"{address} {self.host} {self.name}\n" for address in (self.address6, self.address)))
        (self.root / "etc/resolv.conf").write_text(
            f"nameserver {BRIDGE}\nsearch {SEARCH}\noptions ndots:5\n")
        for name in ("lib", "lib64"):
            (self.root / name).symlink_to(f"usr/{name}")
        for name in ("usr", "proc", "dev"):
            self.mount(f"/{name}", f"/{name}", "ro")
        self.mount(kube.directory / "bin", IMAGE_ENV["PATH"], "ro")
        group = self.template["spec"]["securityContext"]["fsGroup"]
        secrets = {v["name"]: v.get("secret") for v in self.template["spec"].get("volumes", [])}
        for mount in self.container.get("volumeMounts", []):
            if secret := secrets.get(mount["name"]):
                directory = self.root / mount["mountPath"][1:]
                directory.mkdir()
                for key, text in kube.secrets[secret["secretName"]].items():
                    (directory / key).write_text(text)
                    (directory / key).chmod(secret["defaultMode"])
                    os.chown(directory / key, 0, group)
            else:
                volume = kube.directory / f"{mount['name']}-{self.name}"
                (volume / "lost+found").mkdir(parents=True, exist_ok=True)
                os.chown(volume, 0, group)
                volume.chmod(0o2775)
                self.mount(volume, mount["mountPath"], "rw")

    def mount(self, source, path, mode):
        (self.root / path[1:]).mkdir()
        run("mount", "-o", f"bind,{mode}", source, self.root / path[1:])

    def inside(self, words):
        user = self.template["spec"]["securityContext"]
        return [shutil.which("nsenter"), f"--net=/run/netns/{self.link}", shutil.which("chroot"),
                f"--userspec={user['runAsUser']}:{user['runAsGroup']}", self.root, *words]

    def start(self):
        words = [expand(word, self.env)
                 for word in self.container["command"] + self.container["args"]]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.inside(words), env=self.env, stdout=log,
                                            stderr=log)
        if "readinessProbe" in self.container:
            threading.Thread(target=self.watch, daemon=True).start()

    def execute(self, *words, **options):
        return run(*self.inside(words), env=self.env, timeout=300, **options)

    def probe(self, name):
        get = self.container[name]["httpGet"]
        connection = http.client.HTTPConnection(self.address, self.ports[get["port"]], timeout=1)
        try:
            connection.request("GET", get["path"])
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def watch(self):
        probe = self.container["readinessProbe"]
        patience = probe["periodSeconds"] * (probe["failureThreshold"] - 1)
        passed = float("-inf")
        while self.process.poll() is None:
            if self.probe("readinessProbe"):
                passed = time.monotonic()
            self.ready = time.monotonic() - passed < patience
            time.sleep(0.05)
        self.ready = False

    def stop(self):
        self.ending = True
        time.sleep(0.3)
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(self.template["spec"].get("terminationGracePeriodSeconds", 30))
        check(code == 0, f"{self.name} ended with {code}")
        self.vanish()

    def vanish(self):
        """As when its machine fails: no connection is closed, and its address stays silent."""
        self.ending = True  # A probe that is under way keeps `ready` true until its timeout.
        run("ip", "link", "set", self.link, "down")
        self.process.kill()
        self.process.wait()


class Kube:
    """One namespace, with its secrets, releases and pods."""

    def __init__(self):
        self.directory = pathlib.Path(tempfile.mkdtemp())
        (self.directory / "bin").mkdir()
        shutil.copy(BINARY, self.directory / "bin/holdfast")
        (self.directory / "bin/rclone").symlink_to("/usr/bin/rclone")  # The image has Debian's.
        self.secrets, self.services, self.sets, self.pods = {}, {}, {}, {}
        self.values, self.notes = {}, {}
        self.jobs = {}  # Each job or deployment has one pod, which is not restarted.

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for pod in (self.pods | self.jobs).values():
            pod.vanish()
            if kind is not None:
                print(f"-- {pod.name}:\n" + "".join(pod.log.read_text().splitlines(True)[-25:]))
        NAMES.clear()

    def helm(self, release, *sets, named=True):
        """Installs a release, or upgrades it with --reuse-values. `named`: see start().
        The chart takes every release for new, so only the first of each job is started."""
        self.values[release] = [*self.values.get(release, []), *sets]
        objects, self.notes[release] = render(release, *self.values[release])
        changed = []
        for each in objects:
            name = each["metadata"]["name"]
            if each["kind"] == "Secret":  # the chart keeps an old one by `lookup`
                self.secrets.setdefault(
                    name, {k: base64.b64decode(v).decode() for k, v in each["data"].items()})
            elif each["kind"] == "Service":
                self.services[name] = each["spec"]
            elif each["kind"] == "StatefulSet":
                self.sets[name] = each
                changed.append(name)
            elif each["kind"] in ("Job", "Deployment") and name not in self.jobs:
                self.jobs[name] = Pod(self, each, 0)
                self.jobs[name].start()
        self.start([pod for name in changed for pod in self.missing(name)], named)
        for name in changed:
            for pod in [p for p in self.pods if re.fullmatch(rf"{name}-\d+", p)]:
                if int(pod.rsplit("-", 1)[1]) not in self.ordinals(name):
                    self.pods[pod].stop()
                    del NAMES[self.pods.pop(pod).host]
            if named:
                self.roll(name)

    def ordinals(self, name):
        spec = self.sets[name]["spec"]
        return range(spec["ordinals"]["start"], spec["ordinals"]["start"] + spec["replicas"])

    def missing(self, name):
        """New pods for those that do not run."""
        running = {pod.name for pod in self.pods.values() if pod.process.poll() is None}
        return [Pod(self, self.sets[name], n) for n in self.ordinals(name)
                if f"{name}-{n}" not in running]

    def start(self, pods, named=True):
        """Unless `named`, the name server answers as before until publish()."""
        for pod in pods:
            pod.start()
        self.pods = self.pods | {pod.name: pod for pod in pods}  # other threads read the old one
        if named:
            self.publish()

    def publish(self):
        NAMES.update({pod.host: pod.address for pod in self.pods.values()})

    def roll(self, name, restart=False):
        """From the highest pod down. A pod that is not ready holds up all lower ones."""
        for n in reversed(self.ordinals(name)):
            pod = self.pods[f"{name}-{n}"]
            if restart or pod.template != self.sets[name]["spec"]["template"]:
                pod.stop()
                self.start(self.missing(name))
                self.wait_ready(pod.name)
                time.sleep(min(self.sets[name]["spec"]["minReadySeconds"], 1))
            self.wait_ready(pod.name)

    def wait_ready(self, *names):
        for name in names or self.pods:
            pod = self.pods[name]
            wait_for(f"{name} is ready", lambda: pod.ready or pod.process.poll() is not None, 60)
            check(pod.probe("livenessProbe"), f"{name} is not alive")

    def endpoints(self, service):
        spec = self.services[service]
        return [(pod.address, pod.ports[spec["ports"][0]["targetPort"]])
                for pod in self.pods.values() if pod.ready and not pod.ending
                and spec["selector"].items() <= pod.template["metadata"]["labels"].items()]
