"""The real API server, scheduler and controllers of Kubernetes, without a kubelet. A thread takes
the kubelet's place: it reports pods as ready and ends those that are deleted, but runs nothing.
Runs inside the namespaces of chart.sh, where the usual ports are free.
"""
import json
import pathlib
import shutil
import ssl
import subprocess
import tempfile
import threading
import urllib.request

from fixtures.harness import Skipped, run, wait_for
from pods import BRIDGE

URL = "https://127.0.0.1:6443"
TOKEN = "test-token"
PODS = "/api/v1/namespaces/default/pods"


class ControlPlane:
    def __init__(self):
        if not shutil.which("kube-apiserver") or not shutil.which("etcd"):
            raise Skipped("needs conda-forge's packages kubernetes-server and etcd on PATH")
        self.directory = pathlib.Path(tempfile.mkdtemp())
        self.config = self.directory / "kubeconfig"
        self.processes = []
        self.broken = set()  # names of the pods that are to be reported as not ready
        self.stopping = threading.Event()
        self.kubelet = threading.Thread(target=self.act_as_kubelet)
        self.tls = ssl._create_unverified_context()

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__(True)
            raise
        return self

    def __exit__(self, failed, *_):
        self.stopping.set()
        if self.kubelet.is_alive():
            self.kubelet.join()
        for process in self.processes:
            process.kill()
            process.wait()
        if failed:
            print((self.directory / "log").read_text()[-3000:])

    def spawn(self, *words):
        with (self.directory / "log").open("a") as log:
            self.processes.append(
                subprocess.Popen(words, cwd=self.directory, stdout=log, stderr=log))

    def start(self):
        run("openssl", "genrsa", "-out", self.directory / "key")
        (self.directory / "tokens").write_text(f"{TOKEN},test,test,system:masters\n")
        self.config.touch(0o600)
        self.config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test",
                          "cluster": {"server": URL, "insecure-skip-tls-verify": True}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        self.spawn("etcd", "--unsafe-no-fsync", "--log-level=error")
        self.spawn("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=.",
                   "--bind-address=127.0.0.1", f"--advertise-address={BRIDGE}",
                   "--endpoint-reconciler-type=none", "--token-auth-file=tokens",
                   "--service-account-issuer=test", "--service-account-key-file=key",
                   "--service-account-signing-key-file=key",
                   "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition")
        wait_for("the API server", lambda: self.ask("GET", "/api/v1/namespaces/default"), 300)
        common = [f"--kubeconfig={self.config}", "--leader-elect=false", "--secure-port=0"]
        self.spawn("kube-scheduler", *common)
        self.spawn("kube-controller-manager", *common,
                   "--controllers=statefulset,job,persistentvolume-binder")
        self.ask("POST", "/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "local"}, "provisioner": "kubernetes.io/no-provisioner",
            "volumeBindingMode": "WaitForFirstConsumer"})
        self.kubelet.start()

    def ask(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(
            URL + path, body and json.dumps(body).encode(), method=method,
            headers={"Authorization": f"Bearer {TOKEN}", "Content-Type": kind})
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=self.tls))
        with direct.open(request, timeout=60) as answer:
            return json.load(answer)

    def helm(self, *words):
        return subprocess.run(["helm", f"--kubeconfig={self.config}", *map(str, words)],
                              capture_output=True, text=True, timeout=300)

    def add_node(self, name):
        """Adds a node that has no zone, with enough local volumes for any test."""
        label = "kubernetes.io/hostname"
        self.ask("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {label: name}},
            "status": {"allocatable": {"cpu": "8", "memory": "32Gi", "pods": "100"}}})
        here = {"matchExpressions": [{"key": label, "operator": "In", "values": [name]}]}
        for n in range(6):
            self.ask("POST", "/api/v1/persistentvolumes", {
                "metadata": {"name": f"{name}-{n}"},
                "spec": {"storageClassName": "local", "capacity": {"storage": "8Gi"},
                         "accessModes": ["ReadWriteOnce"], "local": {"path": f"/disk{n}"},
                         "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}}}})

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.ask("GET", PODS)["items"]}

    def jobs(self):
        found = self.ask("GET", "/apis/batch/v1/namespaces/default/jobs")["items"]
        return {job["metadata"]["uid"]: job for job in found}

    def finish(self, job):
        """Lets the pod of the job with that UID succeed."""
        name, = wait_for("the job's pod runs", lambda: [
            name for name, pod in self.pods().items()
            if job in pod["metadata"]["labels"].values() and is_ready(pod)], 120)
        self.ask("PATCH", f"{PODS}/{name}/status", {"status": {"phase": "Succeeded"}})
        wait_for("the job has succeeded", lambda: self.jobs()[job]["status"].get("succeeded"), 120)

    def has_seen(self, name):
        """Whether the controller has acted on the newest version of that StatefulSet."""
        found = self.ask("GET", f"/apis/apps/v1/namespaces/default/statefulsets/{name}")
        return found["status"]["observedGeneration"] == found["metadata"]["generation"]

    def delete(self, name):
        self.ask("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")

    def act_as_kubelet(self):
        while not self.stopping.wait(0.5):
            for name, pod in self.pods().items():
                ready = name not in self.broken
                try:
                    if "deletionTimestamp" in pod["metadata"]:
                        self.delete(name)
                    elif "nodeName" in pod["spec"] and is_ready(pod) != ready:
                        self.ask("PATCH", f"{PODS}/{name}/status", {"status": {
                            "phase": "Running",
                            "conditions": [{"type": "Ready", "status": str(ready)}]}})
                except urllib.error.HTTPError:
                    pass  # The pod has gone meanwhile.


def is_ready(pod):
    return any(each["type"] == "Ready" and each["status"] == "True"
               for each in pod["status"].get("conditions", []))
