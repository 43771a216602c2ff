"""The static program, the packages and the image, as a user gets them. run.sh starts this."""
import contextlib
import json
import os
import pathlib
import re
import resource
import shutil
import socket
import subprocess
import tempfile
import threading
import time

from fixtures import chance
from fixtures.children import children_of
from fixtures.harness import ROOT, Client, check, check_equal, info, main, run, wait_for

DIST = ROOT / "build/dist"
ARCH = run("dpkg", "--print-architecture").strip()
DEBIANS = ["bullseye", "trixie"]


@contextlib.contextmanager
def fresh_root(release=None):
    """A minimal Debian of that release, or an empty directory."""
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as directory:
        os.chmod(directory, 0o755)
        if release:
            run("tar", "-xf", ROOT / f"build/roots/{release}.tar", "-C", directory)
        yield pathlib.Path(directory)


@contextlib.contextmanager
def started(command, **options):
    """Runs a server, and expects SIGTERM to end it in order."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          **options) as server:
        try:
            output = []
            for line in server.stdout:
                output.append(line)
                if line.startswith("ready: "):
                    break
            check(output and output[-1].startswith("ready: "), f"{command}: {output}")
            yield
        finally:
            server.terminate()
            rest = server.communicate(timeout=30)[0]
        check_equal(server.returncode, 0, f"exit code after SIGTERM ({rest})")


def serving(root, *command, env=None):
    return started(["chroot", "--userspec=65534:65534", root, *command], env=env)


def download(root):
    shutil.copy(DIST / f"holdfast-{ARCH}", root / "holdfast")
    os.chown(root, 65534, 65534)


def test_first_set():
    for release in [*DEBIANS, None]:
        with fresh_root(release) as root:
            download(root)
            start = time.monotonic()
            with serving(root, "./holdfast"):
                inside = ["chroot", root] if release else []
                check_equal(run(*inside, "redis-cli", "-p", 6380, "set", "a", "1"), "OK\n")
                seconds = time.monotonic() - start
            print(f"        {release or 'empty root'}: the first SET after {seconds:.2f} s")
            check(seconds < 10, release)


def answer_queries(dns):
    """Gives every name the address 127.0.0.3, and none of IPv6."""
    while True:
        query, client = dns.recvfrom(512)
        question = query[12:query.index(b"\0", 12) + 5]
        wants_ipv4 = question.endswith(b"\0\1\0\1")
        record = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4\x7f\0\0\3" if wants_ipv4 else b""
        counts = bytes([0, 1, 0, wants_ipv4, 0, 0, 0, 0])
        dns.sendto(query[:2] + b"\x81\x80" + counts + question + record, client)


def test_host_names_and_tls_need_no_modules():
    dns = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    dns.bind(("127.0.0.1", 53))
    threading.Thread(target=answer_queries, args=[dns], daemon=True).start()
    for release in [*DEBIANS, None]:
        with fresh_root(release) as root:
            download(root)
            for name, text in {
                "etc/hosts": "127.0.0.2 listed.test\n",
                "etc/resolv.conf": "nameserver 127.0.0.1\n",
                "etc/nsswitch.conf": "hosts: myhostname [NOTFOUND=return] files dns\n",
                "openssl.cnf": "openssl_conf=a\n[a]\nproviders=b\n[b]\nlegacy=c\n[c]\nactivate=1\n",
            }.items():
                (root / name).parent.mkdir(exist_ok=True)
                (root / name).write_text(text)
            run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test",
                "-keyout", "key", "-out", "cert", cwd=root)
            (root / "key").chmod(0o644)
            sets = ["resp.bind=listed.test asked.test", "tls.cert_file=cert", "tls.key_file=key",
                    "tls.clients=no"]
            with serving(root, "./holdfast", *(x for each in sets for x in ("--set", each)),
                         env=os.environ | {"OPENSSL_CONF": "/openssl.cnf"}):
                for host in "127.0.0.2", "127.0.0.3":
                    check_equal(run("redis-cli", "-h", host, "-p", 6380, "--tls", "--cacert",
                                    root / "cert", "ping"), "PONG\n", f"{release} {host}")


def test_the_program_of_each_processor_follows_a_server_by_its_name():
    for arch, emulator in ("amd64", "qemu-x86_64"), ("arm64", "qemu-aarch64"):
        program = DIST / f"holdfast-{arch}"
        if arch != ARCH and not program.exists():  # ARCH= builds for one processor only.
            continue
        with fresh_root() as source, tempfile.TemporaryDirectory() as directory:
            download(source)
            command = [*[emulator] * (arch != ARCH), program, "--set", "resp.port=6381",
                       "--set", "http.port=0"]
            with serving(source, "./holdfast"), started(command, cwd=directory), \
                    Client(6380) as first, Client(6381) as second:
                first("SET", "a", 1)
                second("REPLICAOF", "localhost", 6380)
                wait_for(f"the copy on {arch}", lambda: info(second)["master_link_status"] == "up")


def test_apt_installs_from_the_signed_repository():
    with tempfile.TemporaryDirectory() as keys, fresh_root() as served:
        env = os.environ | {"GNUPGHOME": keys}
        run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", "a@test", env=env)
        run(ROOT / "scripts/apt_repository.sh", served / "apt", "a@test",
            *DIST.glob("holdfast_*.deb"), env=env)
        run("gpgconf", "--kill", "gpg-agent", env=env)
        for release in DEBIANS:
            with fresh_root(release) as root:
                shutil.copytree(served / "apt", root / "repository")
                (root / "etc/apt/sources.list").write_text(
                    "deb [signed-by=/repository/holdfast.gpg] file:/repository ./\n")
                inside = ["unshare", "--pid", "--fork", "--mount-proc", "--root", root]
                run(*inside, "apt-get", "update", "--error-on=any")
                run(*inside, "apt-get", "install", "-y", "holdfast")
                run(*inside, "runuser", "-u", "holdfast", "holdfast", "check",
                    "/etc/holdfast/holdfast.yaml")
                check((root / "etc/systemd/system/multi-user.target.wants/holdfast.service")
                      .is_symlink(), "the service is enabled")
                run(*inside, "apt-get", "purge", "-y", "holdfast")


def test_the_life_of_a_package():
    with fresh_root("bookworm") as root:
        shutil.copy(next(DIST.glob(f"holdfast_*_{ARCH}.deb")), root / "holdfast.deb")
        shutil.copy(ROOT / "tests/packaging/life.sh", root)
        boot = ["systemd-nspawn", "--boot", "--directory", root, "--private-network",
                "--register=no", "--keep-unit", "--console=passive"]
        with subprocess.Popen(boot) as machine:
            try:
                init = wait_for("its init", lambda: children_of(machine.pid).get("systemd"))
                inside = ["nsenter", "--all", "--target", init]
                wait_for("the end of the boot", lambda: run(
                    *inside, "systemctl", "is-system-running", expect=None).strip()
                    in ("running", "degraded"), 60)
                run(*inside, "/life.sh", "/holdfast.deb", timeout=500)
            finally:
                machine.terminate()


def test_the_installed_manual_has_every_page_that_it_links_to():
    with fresh_root() as root:
        run("dpkg-deb", "-x", next(DIST.glob(f"holdfast_*_{ARCH}.deb")), root)
        links = [page.parent / link for page in (root / "usr/share/doc/holdfast").rglob("*.md")
                 for link in re.findall(r"\]\(([\w./-]+)[#)]", page.read_text())]
        check(len(links) > 100, "the manual is there")
        check_equal([link for link in links if not link.exists()], [])


def test_tar_file_and_relink_kit():
    with fresh_root() as root:
        for packed in DIST.glob(f"holdfast-*-{ARCH}*.tar.gz"):
            run("tar", "-xf", packed, "--strip-components=1", "-C", root)
        check("glibc (= " in (root / "share/doc/holdfast/notices/VERSIONS").read_text(), "notices")
        check_equal(re.findall(r" w (pthread_\w+)", run("nm", "-u", root / "holdfast.o")), [],
                    "functions that a static link may leave out")
        run("/usr/bin/g++", "-static-pie", "-o", "relinked", "holdfast.o", cwd=root)
        os.chown(root, 65534, 65534)
        for program, wanted in ("/bin/holdfast", 1), ("/relinked", 2):
            with serving(root, program), Client(6380) as client:
                check_equal(client("INCR", "starts"), wanted, program)


@contextlib.contextmanager
def podman_with_image():
    with tempfile.TemporaryDirectory() as state:
        def podman(*words):
            return run("podman", "--root", f"{state}/root", "--runroot", f"{state}/run",
                       "--storage-driver=vfs", "--cgroup-manager=cgroupfs", "--runtime=runc",
                       "--events-backend=none", *words).strip()
        podman("load", "--input", DIST / f"holdfast-image-{ARCH}.tar")
        try:
            yield podman
        finally:
            podman("rm", "--all", "--force", "--volumes")


def limits():
    """podman's default limits may be above this process's own."""
    return f"--ulimit=nofile={resource.getrlimit(resource.RLIMIT_NOFILE)[1]}", "--ulimit=nproc=4096"


def start_container(podman, *options):
    podman("run", "--detach", "--name=server", "--network=host", "--read-only", "--cap-drop=all",
           "--read-only-tmpfs=false", *limits(), *options, "holdfast")
    wait_for("healthy", lambda: podman("healthcheck", "run", "server") == "")


def stop_container(podman):
    podman("stop", "--time=60", "server")
    state = json.loads(podman("inspect", "server"))[0]["State"]
    check_equal((state["ExitCode"], state["OOMKilled"]), (0, False), "after SIGTERM")


def test_image_runs_as_any_user_with_a_secret():
    for image in DIST.glob("holdfast-image-*.tar"):
        check(image.stat().st_size < 50e6, image)
    with podman_with_image() as podman, tempfile.NamedTemporaryFile("w") as secret:
        print("sesame", file=secret, flush=True)
        os.chmod(secret.name, 0o644)
        start_container(podman, "--user=12345", f"--volume={secret.name}:/run/secrets/password:ro",
                        "--env=HOLDFAST_RESP_PASSWORD_FILE=/run/secrets/password")
        with Client(6380) as client:
            check(client.error("SET", "a", 1).startswith("NOAUTH"), "without the password")
            check_equal(client.pipeline([("AUTH", "sesame"), ("SET", "a", 1)]), ["OK", "OK"])
        stop_container(podman)


def test_the_image_for_a_registry_has_every_processor():
    with fresh_root() as copy:
        run("skopeo", "copy", "--all", f"oci-archive:{DIST}/holdfast-image.tar", f"dir:{copy}")
        listed = json.loads((copy / "manifest.json").read_text())["manifests"]
        check_equal({f"holdfast-image-{each['platform']['architecture']}.tar" for each in listed},
                    {image.name for image in DIST.glob("holdfast-image-*.tar")})


def test_image_runs_the_demo():
    with podman_with_image() as podman:
        podman("run", "--rm", "--network=host", *limits(), "holdfast", "demo")


def test_image_backs_up_through_rclone():
    with podman_with_image() as podman:
        start_container(podman, "--user=65532", "--tmpfs=/tmp",
                        "--env=RCLONE_CONFIG_STORE_TYPE=local")
        with Client(6380) as client:
            client("SET", "a", 1)
        for command in "backup", "verify":
            podman("exec", "server", "holdfast", command, "rclone:store:/tmp/backup")
        stop_container(podman)


def test_image_holds_ten_times_its_memory():
    count, size, batch = 512_000, 4096, 250
    noise = chance.generator("noise").randbytes(count + size)

    def check_values(client, step):
        for first in range(0, count, step * batch):
            keys = range(first, first + batch)
            check(client.pipeline([("GET", i) for i in keys]) == [noise[i:i + size] for i in keys],
                  f"values from {first}")

    with podman_with_image() as podman:
        start_container(podman, "--memory=200m", "--memory-swap=200m")
        with Client(6380, timeout=120) as client:
            for first in range(0, count, batch):
                sets = [("SET", i, noise[i:i + size]) for i in range(first, first + batch)]
                check_equal(set(client.pipeline(sets)), {"OK"}, f"keys from {first}")
            check_values(client, 1)
            status = pathlib.Path(f"/proc/{podman('inspect', '-f{{.State.Pid}}', 'server')}/status")
            print("       ", *(line for line in status.read_text().splitlines() if "VmHWM" in line))
        stop_container(podman)
        podman("start", "server")
        wait_for("healthy again", lambda: podman("healthcheck", "run", "server") == "", 120)
        with Client(6380) as client:
            check_values(client, 20)
        stop_container(podman)


if __name__ == "__main__":
    main(globals())
