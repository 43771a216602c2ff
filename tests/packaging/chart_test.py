"""The Helm chart: what it renders, and its pods under clients that record every acknowledged
write. Operators' commands are taken from the chart's notes. Run it through chart.sh."""
import contextlib
import http.client
import itertools
import json
import re
import shlex
import shutil
import socket
import subprocess
import threading
import time

from control_plane import ControlPlane, is_ready
from fixtures.certificates import Authority
from fixtures.harness import ROOT, Client, ReplyError, check, check_equal, main, run, wait_for
from fixtures.http_port import bearer
from pods import CHART, NAMES, Kube, expand, make_network, render

LONGEST_PAUSE = 1.0
TOO_LONG = []  # steps with a longer pause
SMALL = "settings.engine.wal_bytes=64mb"
OWN_SECRET = "--set=existingSecret=own"


def test_lint_and_types():
    variants = [[], ["replicas=5", "tlsSecret=tls", "existingSecret=own", "storage.className=ssd",
                     "imagePullSecrets[0].name=pull", "nodeSelector.disk=ssd",
                     "extraEnv[0].name=A,extraEnv[0].value=b", "tolerations[0].operator=Exists",
                     "priorityClassName=high", "podAnnotations.a=b", "service.type=LoadBalancer"],
                ["mode=cluster", "replicas=4", "tlsSecret=tls", "backup.to=s3://b/live",
                 "backup.secret=keys", "backup.serviceAccountName=backup"]]
    objects = []
    for sets in variants:
        run("helm", "lint", "--strict", CHART, *(f"--set={each}" for each in sets))
        objects += render("db", *sets)[0]
    # The compiler also refuses fields that a type does not have.
    types = ROOT / "tests/packaging/kubernetes"
    source = types / "node_modules/rendered.ts"
    source.write_text("".join(
        f"import type {{I{o['kind']} as T{n}}} from 'kubernetes-models/{o['apiVersion']}';\n"
        f"export const object{n}: T{n} = {json.dumps(o, indent=1)};\n"
        for n, o in enumerate(objects)))
    run("node", types / "node_modules/typescript/bin/tsc", "--noEmit", "--strict", "--skipLibCheck",
        "--module", "nodenext", source, cwd=types, timeout=600)


def test_wrong_values_are_refused():
    for wrong in ("replicas=4", "replicas=1", "replica=3", "mode=sentinel", "storage.size=8GB",
                  "resources.limits.memory=512m", "service.port=0", "tlsSecret=My_Secret",
                  "settings.resp.port=1", "settings.resp.password=x", "settings.requirepass=x",
                  "backup.to=/backup", "backup.keep=1y", "found=once"):
        done = subprocess.run(["helm", "template", CHART, OWN_SECRET, "--set", wrong],
                              capture_output=True, text=True)
        name = wrong.split("=")[0].split(".")[-1]
        check(done.returncode != 0 and name in done.stderr, f"{wrong}: {done.stderr}")


def pod_spec(objects):
    return next(o for o in objects if o["kind"] == "StatefulSet")["spec"]["template"]["spec"]


def test_settings_reach_the_server_as_they_were_written():
    objects, _ = render("db", "settings.gateway.seeds={$(POD):1,a$$b:2,7}",
                        "settings.cluster.zone=$(POD)")
    container, = pod_spec(objects)["containers"]
    arguments = [expand(each, {"POD": "expanded", "ORDINAL": "1"}) for each in container["args"]]
    for wanted in "--set=gateway.seeds=$(POD):1 a$$b:2 7", "--set=cluster.zone=$(POD)":
        check(wanted in arguments, f"{wanted} is not in {arguments}")


def test_a_backup_has_a_pod_that_no_service_selects():
    check(all(o["kind"] != "Deployment" for o in render("db")[0]), "a backup that nobody asked for")
    objects, _ = render("db", "backup.to=s3://b/$(POD)", "backup.secret=keys")
    pod, = (o["spec"]["template"] for o in objects if o["kind"] == "Deployment")
    container, = pod["spec"]["containers"]
    check_equal([expand(each, {}) for each in container["args"][:4]],
                ["backup", "s3://b/$(POD)", "--follow", "--prune=7d"])
    check_equal(container["envFrom"], [{"secretRef": {"name": "keys"}}])
    for service in (o for o in objects if o["kind"] == "Service"):
        check(not service["spec"]["selector"].items() <= pod["metadata"]["labels"].items(), service)


def test_the_founding_job_follows_few_values():
    def jobs(*sets):
        return [o for o in render("db", *sets)[0] if o["kind"] == "Job"]

    job, = jobs()
    check_equal(jobs("found=null", "replicas=5", SMALL, "storage.className=a", "podAnnotations.a=b",
                     "resources.limits.memory=2Gi"), [job])
    check(jobs("image.tag=0.10.0")[0]["metadata"]["name"] != job["metadata"]["name"], "one name")
    check_equal(jobs("found=false"), [])
    labels = job["spec"]["template"]["metadata"]["labels"]
    for service in (o for o in render("db")[0] if o["kind"] == "Service"):
        check(not service["spec"]["selector"].items() <= labels.items(), service)


def test_a_sync_without_the_cluster_makes_no_secret_and_founds_nothing():
    def kinds(*sets):
        return {o["kind"] for o in render("db", "existingSecret=own", *sets, chart=CHART)[0]}

    done = subprocess.run(["helm", "template", CHART], capture_output=True, text=True)
    check(done.returncode != 0 and "existingSecret" in done.stderr, done.stderr)
    check_equal(kinds() & {"Secret", "Job"}, set())
    check("Job" in kinds("found=true"), "no job for a first sync that asks for it")


def test_the_options_of_init_reach_every_pod_that_needs_them():
    def pods_with(*more):
        objects, _ = render("db", "mode=cluster", "tlsSecret=tls", "backup.to=s3://b/live",
                            "settings.tls.check_names=false", "settings.gateway.standalone=true",
                            "settings.http.console=remote", "settings.http.hosts={db.example}",
                            *more)
        return {o["metadata"]["name"]: o["spec"]["template"]["spec"]["containers"][0]
                for o in objects if o["kind"] in ("StatefulSet", "Deployment")}

    # With --reuse-values, an older release has no such value.
    for unasked in pods_with(), pods_with("coordinators.console=null"):
        arguments = str(unasked["db-holdfast-coordinator"]["args"])
        check("http.console" not in arguments and "http.hosts" not in arguments, arguments)
    pods = pods_with("coordinators.console=true")
    common = {"--set=tls.check_names=no", "--set=http.console=remote",
              "--set=http.hosts=db.example"}
    for name, wanted in (("", common | {"--set=gateway.standalone=yes"}), ("-coordinator", common),
                         ("-backup", {"--no-check-names"})):
        check_equal(wanted - set(pods[f"db-holdfast{name}"]["args"]), set(), name)
    check("previous-link-secret" in str(pods["db-holdfast-coordinator"]["env"]), "no second secret")


def test_a_new_release_has_a_sentinel_and_a_read_port():
    for sets, wanted in ([], 2), (["sentinel=false"], 0):
        objects, _ = render("db", *sets)
        service = next(o for o in objects if o["kind"] == "Service")
        container, = pod_spec(objects)["containers"]
        check_equal([len(service["spec"]["ports"]), len(container["ports"])],
                    [1 + wanted, 4 + wanted], sets)


def test_any_release_name_gives_valid_service_names():
    for release, wanted in (("db", "db-holdfast"), ("1db", "holdfast-1db"), ("7", "holdfast-7"),
                            ("a.b", "a-b-holdfast"), ("1" * 53, "holdfast-" + "1" * 31)):
        names = [o["metadata"]["name"] for o in render(release)[0] if o["kind"] == "Service"]
        check_equal(names, [wanted, f"{wanted}-pods"])


def test_own_affinity_is_kept():
    key = "preferredDuringSchedulingIgnoredDuringExecution"
    objects, _ = render("db", "mode=cluster", f"affinity.podAntiAffinity.{key}[0].weight=7",
                        "affinity.nodeAffinity.a=b")
    for each in (o for o in objects if o["kind"] == "StatefulSet"):
        affinity = pod_spec([each])["affinity"]
        check_equal(affinity["nodeAffinity"], {"a": "b"})
        check_equal([term["weight"] for term in affinity["podAntiAffinity"][key]], [7, 100])


def test_pods_wait_out_min_ready_seconds_where_the_controller_does_not():
    for version, seconds in ("1.33.4", 30), ("1.34.0", 5):
        text = run("helm", "template", CHART, OWN_SECRET, "--kube-version", version)
        check_equal(re.findall(r"(?:sleep: \{seconds|GracePeriodSeconds): (\d+)", text),
                    [str(seconds + 55), str(seconds)], version)


def test_real_controllers_upgrade_a_release_whose_pod_is_stuck():
    values = "--set=storage.className=local,minReadySeconds=0"
    upgrade = ["upgrade", "db", CHART, "--reuse-values"]
    names = [f"db-holdfast-{n}" for n in (1, 2, 3)]
    with ControlPlane() as kube:
        def helm(*words):
            done = kube.helm(*words)
            check(done.returncode == 0, done.stderr)

        def ready(wanted, replaced=()):
            """Waits for these pods, none with a UID in `replaced`. Returns their UIDs and nodes."""
            def look():
                pods = [pod for name, pod in kube.pods().items() if name in wanted
                        and is_ready(pod) and pod["metadata"]["uid"] not in replaced]
                return len(pods) == len(wanted) and pods
            pods = wait_for(f"{wanted} are ready", look, 300)
            return [p["metadata"]["uid"] for p in pods], [p["spec"]["nodeName"] for p in pods]

        # In the released chart, a pod cannot return to its volume once there is an empty node.
        released = kube.directory / "released.tgz"
        run("git", "-C", ROOT, "archive", "--prefix=holdfast/", "-o", released,
            f"5bc569a:{CHART.relative_to(ROOT)}")
        kube.add_node("a")
        kube.add_node("b")
        helm("install", "db", released, values)
        first, nodes = ready(names)
        kube.add_node("c")
        stuck = next(name for name, node in zip(names, nodes) if nodes.count(node) == 2)
        kube.delete(stuck)
        wait_for("it is stuck", lambda: "topology spread" in str(kube.pods().get(stuck)), 120)

        refused = kube.helm(*upgrade)
        check(f"pod {stuck} is not ready" in refused.stderr, refused.stderr)
        hold, go_on = map(str.split, re.findall(r"upgrade with (.*?)(?:,| once)", refused.stderr))
        helm(*upgrade, *hold)
        wait_for("the controller has seen it", lambda: kube.has_seen("db-holdfast"), 120)
        kube.delete(stuck)
        second, _ = ready(names)
        check_equal(len(set(first) & set(second)), 2, "pods that were left alone")
        helm(*upgrade, *go_on)
        check_equal(ready(names, replaced=first)[1], nodes, "nodes")

        # The highest pod is replaced first, so an upgrade can repair it.
        kube.broken.add(names[2])
        wait_for("it is down", lambda: not is_ready(kube.pods()[names[2]]))
        helm(*upgrade, "--set=image.tag=repaired")
        check_equal(kube.jobs(), {}, "jobs of a release from an older chart")

        check("26379" not in str(kube.pods()[names[0]]), "an upgrade has opened a port")

        helm("install", "1db", CHART, values)
        check_equal(sorted(ready([f"holdfast-1db-{n}" for n in (1, 2, 3)])[1]), ["a", "b", "c"])
        helm("upgrade", "1db", CHART, values)
        check("26379" in kube.helm("get", "manifest", "1db").stdout, "an upgrade has closed a port")


def test_real_controllers_run_the_founding_job_once():
    with ControlPlane() as kube:
        def jobs_after(*words):
            done = kube.helm(*words)
            check(done.returncode == 0, done.stderr)
            return list(kube.jobs())

        install = ["install", "db", CHART, "--set=storage.className=local,minReadySeconds=0"]
        upgrade = ["upgrade", "db", CHART, "--reuse-values"]
        kube.add_node("a")
        kube.broken.update(f"db-holdfast-{n}" for n in (1, 2, 3))
        mistyped, = jobs_after(*install, "--set=image.tag=mistyped")
        job, = jobs_after(*upgrade, "--set=image.tag=right")
        check(job != mistyped, "the job has kept the wrong image")
        kube.finish(job)

        # No pod is ready, as when all volumes are empty.
        check_equal(jobs_after(*upgrade, "--set=image.tag=next"), [job], "after an upgrade")
        check_equal(jobs_after("rollback", "db"), [job], "after a rollback")
        check_equal(jobs_after(*upgrade, "--set=found=false"), [])
        check_equal(jobs_after(*upgrade, "--set=found=true"), [], "once the job has gone")

        check_equal(len(jobs_after("install", "other", *install[2:], "--wait")), 1)
        check_equal(jobs_after("uninstall", "other"), [])


class PodClient(Client):
    def __init__(self, address, password, tls, timeout):
        self.socket = socket.create_connection(address, timeout=timeout)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket)
        self.file = self.socket.makefile("rb")
        self("AUTH", password)


class Release:
    """A release, and three clients of its service that write all the time."""

    def __init__(self, kube, name, tls=None):
        self.kube, self.name, self.tls = kube, name, tls
        self.password = None  # None: that of the secret
        self.acknowledged = []
        self.last = [0.0] * 3  # when each client's newest write was acknowledged
        self.since = self.pause = 0.0
        self.writing = False

    def connect(self, address, timeout):
        secret, = (s for s in self.kube.secrets.values() if "password" in s)
        return PodClient(address, self.password or secret["password"], self.tls, timeout)

    def write(self, number):
        """Keeps a connection while it works, then takes the service's next pod."""
        keys = (f"{number}:{n}" for n in itertools.count())
        for turn in itertools.count(number):
            if not self.writing:
                return
            pods = self.kube.endpoints(self.name) if self.name in self.kube.services else []
            with contextlib.suppress(OSError, ReplyError, IndexError):
                with self.connect(pods[turn % max(len(pods), 1)], timeout=0.5) as client:
                    while self.writing and client("SET", key := next(keys), key) == "OK":
                        now = time.monotonic()
                        self.acknowledged.append(key)
                        self.pause = max(self.pause, now - max(self.last[number], self.since))
                        self.last[number] = now
                        time.sleep(0.01)
            time.sleep(0.01)

    @contextlib.contextmanager
    def clients(self):
        self.writing = True
        threads = [threading.Thread(target=self.write, args=(n,)) for n in range(len(self.last))]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            self.writing = False
            for thread in threads:
                thread.join()

    def count_from_now(self):
        self.since, self.pause = time.monotonic(), 0.0

    def wait_for_writes(self):
        now = time.monotonic()
        wait_for("every client writes", lambda: min(self.last) > now)

    @contextlib.contextmanager
    def step(self, what):
        self.count_from_now()
        yield
        self.kube.wait_ready()
        self.wait_for_writes()
        pause = self.pause
        wait_for("holdfast status", lambda: self.do("holdfast status") or True)
        count = self.check_data(self.name)
        print(f"        {what:<34} longest pause {pause * 1000:5.0f} ms, "
              f"0 of {count} acknowledged writes lost", flush=True)
        if pause > LONGEST_PAUSE:
            TOO_LONG.append(what)

    def check_data(self, service):
        keys = list(self.acknowledged)
        with self.connect(self.kube.endpoints(service)[0], timeout=30) as client:
            for at in range(0, len(keys), 200):
                part = keys[at:at + 200]
                check_equal(client("MGET", *part), [key.encode() for key in part], "values")
        return len(keys)

    def do(self, text, **replacements):
        """Carries out the one command of the notes that contains this text."""
        line, = (line for line in self.kube.notes[self.name].splitlines()
                 if line.startswith("  ") and text in line)
        for old, new in replacements.items():
            line = line.replace(old, new)
        program, _, _, verb, *words = shlex.split(line)
        if program == "helm":
            inherited = self.kube.values[self.name] if "-f" in words else []
            self.kube.helm(words[0], *inherited, words[words.index("--set") + 1])
        elif verb == "exec":
            self.kube.pods[words[0]].execute(*words[2:])
        elif verb == "patch":
            self.kube.secrets[words[1]] |= json.loads(words[3])["stringData"]
        elif verb == "delete":
            for claim in words[1:]:
                shutil.rmtree(self.kube.directory / claim)
        else:
            check_equal([verb, *words], ["rollout", "restart", "statefulset", "-l",
                                         f"app.kubernetes.io/instance={self.name}"])
            for name in self.kube.sets:
                self.kube.roll(name, restart=True)

    def primary(self, name=None):
        """The pod of that StatefulSet that is a primary now."""
        def leads(pod):
            with self.connect((pod.address, pod.ports["node"]), timeout=5) as client:
                return client("ROLE")[0] == b"master"
        name = name or self.name
        return wait_for("a primary", lambda: next(filter(
            leads, (self.kube.pods[f"{name}-{n}"] for n in self.kube.ordinals(name))), None))

    def lose(self, pod, volume=False):
        """The pod comes back elsewhere, and its name leads to the old address for a while."""
        pod.vanish()
        check(pod.address not in dict(self.kube.endpoints(self.name)), "a dead pod in the service")
        if volume:
            shutil.rmtree(self.kube.directory / f"data-{pod.name}")
        self.wait_for_writes()
        self.kube.start(self.kube.missing(pod.name.rsplit("-", 1)[0]), named=False)
        time.sleep(1)
        self.kube.publish()

    def ask_sentinel(self, pod):
        with self.connect((pod.address, pod.ports["sentinel"]), 5) as sentinel:
            named = sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        if named is None:  # A pod that has just started knows no master yet.
            return False
        host, port = named
        address = NAMES[host.decode()]  # Only pods ask the name server.
        with contextlib.suppress(OSError), self.connect((address, int(port)), 5) as master:
            return master("ROLE")[0] == b"master"

    def start_and_survive(self, *sets):
        kube = self.kube
        with self.step("first start without names"):
            kube.helm(self.name, SMALL, *sets, named=False)
            time.sleep(1)
            check(not any(pod.ready for pod in kube.pods.values()), "ready without the others")
            self.count_from_now()
            kube.publish()
        with self.step("loss of the primary's pod"):
            self.lose(self.primary())
        wait_for("each Sentinel to name a pod that serves", lambda: all(
            self.ask_sentinel(pod) for pod in kube.pods.values() if "sentinel" in pod.ports))
        with self.step("rolling restart"):
            self.do("rollout restart")
        with self.step("all pods at once"):
            for pod in kube.pods.values():
                pod.vanish()
            pods = [pod for name in kube.sets for pod in kube.missing(name)]
            self.count_from_now()
            kube.start(pods)
        with self.step("the primary's volume is empty"):
            self.lose(self.primary(), volume=True)
        with self.step("a new password"):
            old = self.password = kube.secrets[self.name]["password"]
            self.do("patch secret", NEW="a new one", OLD=old)
            self.do("rollout restart")
            self.password = None
        with self.step("the old password is dropped"):
            self.do("patch secret", NEW="a new one", OLD="")
            self.do("rollout restart")
            for address in kube.endpoints(self.name):
                with self.connect(address, timeout=5) as client:
                    check(client.error("AUTH", old).startswith("WRONGPASS"), "the old password")


def life_of_a_group(kube, *sets, tls=None):
    release = Release(kube, "holdfast", tls)
    with release.clients():
        release.start_and_survive(*sets)
        for _ in range(2):
            with release.step("three pods to five"):
                release.do("replicas=5")
            with release.step("five pods to three"):
                primary = release.primary()
                if primary.name != "holdfast-5":  # removing the primary is the hardest case
                    with release.connect((primary.address, primary.ports["node"]), 5) as client:
                        client("SHARD", "HANDOVER", 5)
                for command in ("remove 5", "remove 4", "replicas=3", "delete pvc"):
                    release.do(command)
    release.do("install holdfast-cluster")
    release.do("holdfast backup")
    wait_for("the restore", lambda: release.do("holdfast restore") or True)
    print(f"        {release.check_data('holdfast-cluster')} keys copied into a cluster")


def test_a_plain_group():
    with Kube() as kube:
        life_of_a_group(kube)


def add_tls_secret(kube):
    """Returns the context for a client."""
    authority = Authority(kube.directory).sign("tls", host="*.holdfast-pods.shop.svc.cluster.local")
    kube.secrets["tls"] = {name: (kube.directory / name).read_text()
                           for name in ("tls.crt", "tls.key", "ca.crt")}
    return authority.context(name=None)


def test_the_backup_pod_backs_up_and_the_dashboard_has_its_own_password():
    with Kube() as kube:
        release = Release(kube, "holdfast")
        kube.helm("holdfast", SMALL)
        kube.wait_ready()
        with release.connect(kube.endpoints("holdfast")[0], timeout=30) as client:
            client("SET", "key", "kept")
        place = "rclone:store:/tmp/live"
        kube.secrets["keys"] = {"RCLONE_CONFIG_STORE_TYPE": "local"}
        kube.helm("holdfast", f"backup.to={place}", "backup.secret=keys")
        backup = kube.jobs["holdfast-backup"]
        with release.connect(kube.endpoints("holdfast")[0], timeout=30) as client:
            client("SET", "later", "too")
            wait_for("the backup's report",
                     lambda: b"restorable_to_ms" in client("INFO", "health"), 120)
        backup.stop()
        backup.execute("holdfast", "verify", place)

        pod = kube.pods["holdfast-1"]
        for key, status in ("http-password", 200), ("password", 401):
            with contextlib.closing(http.client.HTTPConnection(pod.address, 9380)) as page:
                page.request("GET", "/metrics", headers=bearer(kube.secrets["holdfast"][key]))
                check_equal(page.getresponse().status, status, key)


def test_a_group_with_tls():
    with Kube() as kube:
        life_of_a_group(kube, "tlsSecret=tls", tls=add_tls_secret(kube))
        with contextlib.suppress(OSError, ReplyError):
            PodClient(kube.endpoints("holdfast")[0], "a new one", None, timeout=5)
            check(False, "a client without TLS was served")


def test_a_cluster():
    with Kube() as kube:
        release = Release(kube, "holdfast")
        with release.clients():
            release.start_and_survive("mode=cluster")
            with release.step("a coordinator's volume is empty"):
                release.lose(release.primary("holdfast-coordinator"), volume=True)
            with release.step("three pods to four"):
                release.do("replicas=4")
                release.do("rebalance")
                pod = kube.pods["holdfast-4"]
                with release.connect((pod.address, pod.ports["node"]), timeout=5) as client:
                    check(client("DBSIZE") > 0, "the new pod serves no keys")
            with release.step("four pods to three"):
                for command in ("1LAST --wait", "replicas=FEWER", "delete pvc"):
                    release.do(command, LAST="4", FEWER="3")
                wait_for("it is forgotten", lambda: release.do("--forget", LAST="4") or True)


def lose_all_volumes(kube, *sets, tls=None):
    release = Release(kube, "holdfast", tls)

    def ask(*command):
        kube.wait_ready()
        with release.connect(kube.endpoints("holdfast")[0], timeout=30) as client:
            return client(*command)

    def sync_with_volumes(old, new):
        for pod in kube.pods.values():
            pod.vanish()
            volume = kube.directory / f"data-{pod.name}"
            volume.rename(volume.with_suffix(old))
            if volume.with_suffix(new).exists():
                volume.with_suffix(new).rename(volume)
        kube.helm("holdfast", f"podAnnotations.volumes={new}", named=False)
        kube.publish()

    def says_why():
        pod = kube.pods["holdfast-1"]
        status = pod.inside(["holdfast", "status", *(["--cacert=/tls/ca.crt"] if tls else [])])
        done = subprocess.run(status, env=pod.env, capture_output=True, text=True, timeout=60)
        return "all nodes that have started are empty" in " ".join(done.stdout.split())

    kube.helm("holdfast", SMALL, *sets)
    job, = kube.jobs.values()
    check_equal(job.process.wait(60), 0, "the job's exit code")
    check_equal(ask("SET", "key", "kept"), "OK")

    sync_with_volumes(".true", ".empty")
    wait_for("status says why the pods wait", says_why, 60)
    check_equal(list(kube.jobs.values()), [job], "jobs after a sync")
    check_equal(kube.endpoints("holdfast"), [], "pods that serve")

    sync_with_volumes(".empty", ".true")
    check_equal(ask("GET", "key"), b"kept")

    sync_with_volumes(".true", ".empty")
    wait_for("the pods still wait", says_why, 60)
    release.do("holdfast found")
    check_equal(ask("GET", "key"), None)


def test_empty_volumes_of_a_group_wait_for_founding():
    with Kube() as kube:
        lose_all_volumes(kube, "tlsSecret=tls", tls=add_tls_secret(kube))


def test_empty_volumes_of_a_cluster_wait_for_founding():
    with Kube() as kube:
        lose_all_volumes(kube, "mode=cluster")


def test_pauses_of_the_tests_above():
    """Needs an optimised build and an idle machine."""
    check(not TOO_LONG, f"pauses above {LONGEST_PAUSE} s: {TOO_LONG}")


def setup_module():
    make_network()


if __name__ == "__main__":
    main(globals())
