"""`holdfast init` as a new user meets it: the commands that it prints are run as they are, on
machines that are network namespaces."""
import pathlib
import shutil
import socket
import ssl
import subprocess
import tempfile

import redis

from fixtures import node_packages
from fixtures.harness import BINARY, Skipped, check, check_equal, main, run, wait_for
from fixtures.namespaces import Site, in_namespaces

HOSTS = ["10.0.0.1", "db2.example", "fd00::3", "db4.example"]


def commands_in(text):
    return [line.strip() for line in text.splitlines() if line.startswith("  ")]


def set_up(site, arguments):
    """Gives the lines by which the tools log in."""
    *installs, password, authority, status = commands_in(site.shell(f"holdfast init {arguments}"))
    check_equal(len(installs), 2 * 3, "commands for three machines")
    site.shell("\n".join(installs))
    login = f"{password}\n{authority}\n"
    wait_for("all is well", lambda: "all is well" in site.shell(login + status))
    return login


def follow(site, arguments):
    return site.shell("\n".join(commands_in(site.shell(f"holdfast init {arguments}"))))


def certificate_at(host, ca):
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default from Python 3.13 on
    with context.wrap_socket(socket.create_connection((host, 6379)), server_hostname=host) as tls:
        return tls.getpeercert()


def python_sets(host, ca, password):
    try:
        with redis.Redis(host, ssl=True, ssl_ca_certs=str(ca), ssl_check_hostname=True,
                         password=password) as client:
            return "OK" if client.set("python", host) else "not set"
    except redis.ConnectionError as error:
        return str(error)


def test_a_cluster_that_clients_verify():
    if not shutil.which("go"):
        raise Skipped("no go on PATH: run scripts/deps.sh")
    if missing := node_packages.install():
        raise Skipped(missing)
    clients_verify_a_cluster()


@in_namespaces
def clients_verify_a_cluster():
    with tempfile.TemporaryDirectory() as directory:
        site, setup = Site(directory, HOSTS), pathlib.Path(directory, "holdfast-setup")
        login = set_up(site, "cluster 10.0.0.1 DB2.example [FD00:0::3] --name db.example")
        ca, password = setup / "ca.crt", (setup / "password").read_text().strip()
        site.shell("GO111MODULE=off GOPATH=/usr/share/gocode GOCACHE=$PWD/cache go build -o in_go "
                   f"'{pathlib.Path(__file__).with_name('verify_certificate.go')}'")
        script = node_packages.NODE_DIRECTORY / "verify_certificate.mjs"
        for sets, mismatch in [(python_sets, "mismatch"),
                               (lambda *words: run("node", script, *words), "ALTNAME_INVALID"),
                               (lambda *words: run(site.directory / "in_go", *words), "x509: ")]:
            for host in *HOSTS[:3], "db.example":
                check_equal(sets(host, ca, password).strip(), "OK", host)
            said = sets("db1.example", ca, password)
            check(mismatch in said, f"a name that the certificate lacks: {said}")
        said = site.shell(login + "holdfast cli -h db1.example ping", expect=1)
        check("hostname mismatch; connect by a name" in said, said)
        check("Only TLS" in site.shell("holdfast cli -h 10.0.0.1 ping", expect=None), "plain text")
        check("NOAUTH" in site.shell(f"holdfast cli -h 10.0.0.1 --cacert {ca} ping"), "no password")
        cli = login + "holdfast cli -e -p 6379 -h "
        check("redis_mode:standalone" in site.shell(cli + "10.0.0.1 info"), "a plain server")
        moved = site.shell(f"curl -si --noproxy '*' --cacert {ca} -u x:$(cat {setup}/http-password)"
                           " https://10.0.0.1:9381/")
        check("Location: https://" in moved, moved)

        follow(site, "add db4.example")
        check_equal(site.shell(cli + "db4.example get go"), "db.example\n")
        check("db4.example:6380" in site.shell(cli + "10.0.0.1 node info 14"), "the new node")


@in_namespaces
def test_a_group_grows_and_gets_new_certificates():
    with tempfile.TemporaryDirectory() as directory:
        site, ca = Site(directory, HOSTS), pathlib.Path(directory, "it's here", "ca.crt")
        where = ' --dir "it\'s here"'
        login = set_up(site, "group 10.0.0.1 db2.example fd00::3 --name db.example" + where)
        site.shell(login + "holdfast cli -e -h fd00::3 -p 6379 set k v")
        follow(site, "add db4.example" + where)
        wait_for("it is a member", lambda: site.shell(
            login + "holdfast cli -e -h 10.0.0.1 -p 6379 shard info").count("\nvoter\n") == 4)
        check("4=db4.example" in site.shell("ssh 10.0.0.1 cat /etc/holdfast/member1.yaml"),
              "the new member is remembered")

        before = {host: certificate_at(host, ca) for host in HOSTS}
        follow(site, "renew --days 30" + where)
        site.shell("kill -HUP $(cat */run/holdfast@*.pid)")
        for host, old in before.items():
            wait_for("a new certificate", lambda: certificate_at(host, ca) != old)
            check_equal(certificate_at(host, ca)["subjectAltName"], old["subjectAltName"])
        check_equal(site.shell(login + "holdfast cli -h db4.example -p 6379 get k"), "v\n")

        said = site.shell("ssh 10.0.0.1 'sh ../*here/10.0.0.1/install'", expect=1)
        check("exists and differs" in said, said)
        site.shell("ssh db4.example 'echo 127.0.1.1 db4.example >/etc/hosts'")
        said = site.shell("ssh db4.example 'sh ../*here/db4.example/install'", expect=1)
        check("loopback" in said, said)
        said = site.shell("ssh 10.0.0.1 'sh ../*here/renewal-1/fd00__3/install'", expect=1)
        check("this folder is for fd00::3" in said, said)


@in_namespaces
def test_a_single_server_with_data_is_not_taken_offline():
    with tempfile.TemporaryDirectory() as directory:
        site = Site(directory, ["10.0.0.1"])
        pathlib.Path(directory, "10.0.0.1/etc/holdfast/holdfast.yaml").write_text(
            "data.dir: /var/lib/main\n")
        site.shell("ssh 10.0.0.1 'systemctl start holdfast && holdfast cli -e set k v'")
        copy, install = commands_in(site.shell("holdfast init group 10.0.0.1 b c"))[:2]
        said = site.shell(f"{copy}\n{install}", expect=1)
        check("is in use" in said and "holdfast backup DIR" in said, said)
        check_equal(site.shell("ssh 10.0.0.1 holdfast cli del k"), "1\n")
        check("Started holdfast@member1" in site.shell(install), "an empty server gives way")


def test_mistakes_are_refused_and_nothing_is_overwritten():
    with tempfile.TemporaryDirectory() as directory:
        def refused(arguments, code, words):
            before = files()
            done = subprocess.run([BINARY, "init", *arguments.split()], cwd=directory,
                                  capture_output=True, text=True)
            check(done.returncode == code and words in done.stderr, f"{arguments}: {done}")
            check_equal(files(), before, arguments)

        def files():
            return {path: path.is_file() and path.read_bytes()
                    for path in pathlib.Path(directory).rglob("*")}

        refused("group a b", 64, "at least three")
        refused("group a b c d e f g h i j", 64, "at most nine")
        refused("group a b A.", 64, "a is named twice")
        for host in "c:6379", "me@c", "../c", "c,d", "10.0.0.256", "0.0.0.0", "::", "c;d":
            refused(f"group a b {host}", 64, "not the host name or IP address")
        refused("renew", 69, "give --dir")
        run(BINARY, "init", "cluster", "a", "b", "c\r", "d", cwd=directory)
        for path in files():
            check_equal(path.stat().st_mode & 0o077, 0, f"what others may do with {path}")
        setup = pathlib.Path(directory, "holdfast-setup")
        check_equal(sorted(path.name for path in setup.glob("*/*.yaml")),
                    [f"{name}.yaml" for name in "c1 c2 c3 s1 s2 s3 s4".split()])
        refused("group e f g", 69, "nothing is overwritten")
        refused("add B", 69, "already")
        refused("add e f", 64, "one machine")
        refused("add e --no-tls", 64, "only for a new")
        for _ in range(2):
            run(BINARY, "init", "renew", cwd=directory)
        check((setup / "renewal-2/d/machine4.pem").exists(), "a second renewal")
        (setup / "ca.key").write_text("lost")
        refused("renew", 69, "damaged")
        (setup / "ca.key").unlink()
        refused("add e", 69, "put it back")


def test_an_added_machine_suits_the_older_ones(tmp_path):
    run(BINARY, "init", "cluster", "a", "b", "c", cwd=tmp_path)
    setup = tmp_path / "holdfast-setup"
    newer = "cluster.label_copy", "gateway.read_port", "sentinel.port"  # 0.2.0 refuses these.
    for file in setup.glob("*/*.yaml"):
        lines = file.read_text().splitlines(keepends=True)
        file.write_text("".join(line for line in lines if not line.startswith(newer)))
    (setup / "old_machines/4-d").mkdir(parents=True)
    run(BINARY, "init", "add", "d", cwd=tmp_path)
    (file,) = setup.glob("d/*.yaml")
    check_equal(file.name, "s5.yaml", "the cluster refuses the number of a replaced machine")
    check_equal([name for name in newer if name in file.read_text()], [])


if __name__ == "__main__":
    main(globals())
