"""TLS as people use it: openssl, redis-cli, client libraries and the tools of holdfast at every
port; mistakes, each with one clear line; certificates that are renewed, and a cluster that goes
over from plain text, while clients work."""
import signal
import ssl
import subprocess
import tempfile
import time

import redis

from fixtures import load
from fixtures.certificates import Authority, authority
from fixtures.cluster import STEADY, Cluster
from fixtures.harness import (BINARY, Client, Server, check, check_equal, free_ports, info, main,
                              run, wait_for)
from fixtures.node_packages import node_at
from fixtures.reference import Redis


def answer(*command, text="PING\r\nQUIT\r\n"):
    """What a program says to both of its outputs, whatever its exit code."""
    done = subprocess.run([str(word) for word in command], input=text, capture_output=True,
                          text=True, timeout=60)
    return done.stdout + done.stderr


def s_client(port, *flags):
    return answer("openssl", "s_client", "-quiet", "-connect", f"127.0.0.1:{port}", *flags)


def redis_cli(port, *flags):
    return answer("redis-cli", "-p", port, *flags, "PING", text="").strip()


def test_openssl_and_both_versions():
    with authority() as ca, Server(*ca.options(), "tls.clients=no") as server:
        for version in "-tls1_2", "-tls1_3":
            check("+PONG" in s_client(server.port, version, "-CAfile", ca.file("ca"),
                                      "-verify_return_error"), version)
        check("+PONG" not in s_client(server.port, "-tls1_1"), "TLS 1.1")
        with server.client() as plain:
            check_equal(plain("CONFIG", "SET", "tls-protocols", "TLSv1.3"), "OK")
            check("+PONG" not in s_client(server.port, "-tls1_2"), "TLS 1.2 was turned off")
            check("+PONG" in s_client(server.port), "TLS 1.3")


def test_clients_that_send_no_more_are_answered():
    """As in `printf ... | nc -N`, over TLS: the end comes while much is to be written."""
    with authority() as ca, Server(*ca.options()) as server:
        with Client(server.port, tls=ca.context()) as c:
            c("SET", "big", "x" * 3_000_000)
            c.send_raw(c.encode("GET", "big") * 5 + c.encode("QUIT"))
            time.sleep(0.2)
            check_equal([len(c.read()) for _ in range(5)], [3_000_000] * 5)
            check_equal((c.read(), c.at_end()), ("OK", True))
        check("abc" in answer("openssl", "s_client", "-ign_eof", "-quiet", "-connect",
                              f"127.0.0.1:{server.port}", "-cert", ca.file("client"), "-key",
                              ca.key("client"), text="ECHO abc\r\nQUIT\r\n"), "ECHO")


def test_client_libraries():
    with authority() as ca, Server(*ca.options()) as server:
        with redis.Redis(port=server.port, ssl=True, ssl_ca_certs=str(ca.file("ca")),
                         ssl_certfile=str(ca.file("client")), ssl_keyfile=str(ca.key("client")),
                         ssl_check_hostname=False) as r:
            pipeline = r.pipeline(transaction=False)
            for i in range(5000):
                pipeline.set(f"key:{i}", "v" * i)
            check_equal(pipeline.execute(), [True] * 5000)
            check_equal(r.get("key:4999"), b"v" * 4999)
        node_at(server.port, "tls.mjs", ca.directory)


def test_a_port_for_tls_alone():
    plain, secured = free_ports(2)
    with authority() as ca, Server(*ca.options(), f"resp.port={plain}",
                                   f"tls.port={secured}") as server:
        check_equal(redis_cli(secured, *ca.flags()), "PONG")
        check_equal(redis_cli(plain, *ca.flags()), "PONG")
        check_equal(redis_cli(plain), "PONG")
        check("Only TLS is taken" in redis_cli(secured), "plain text at the port for TLS")
        server.stop()
        server.sets.append("resp.plain=no")
        server.start()
        check_equal(server.port, secured)
        check("refused" in redis_cli(plain), "resp.port is closed")
        check_equal(redis_cli(secured, *ca.flags()), "PONG")


def test_mistakes_have_one_line_each():
    with authority() as ca, tempfile.TemporaryDirectory() as elsewhere:
        other = Authority(elsewhere, "stranger").sign("client")
        ca.sign("old", days=0)
        port, = free_ports(1)
        with Server(*ca.options(), f"tls.port={port}", f"resp.port={free_ports(1)[0]}") as server:
            def said(why, *flags):
                before = server.log()
                check("PONG" not in redis_cli(port, *flags), why)
                lines = wait_for(why, lambda: server.log()[len(before):].splitlines())
                check(len(lines) == 1 and why in lines[0], f"{why}: {lines}")

            trusting = ["--tls", "--cacert", ca.file("ca")]
            said("it shows no certificate", *trusting)
            said("certificate has expired", *trusting, "--cert", ca.file("old"), "--key",
                 ca.key("old"))
            said("unable to get local issuer certificate", *trusting, "--cert",
                 other.file("client"), "--key", other.key("client"))
            said("the other side refuses: tlsv1 alert unknown ca", *other.flags())
            said("it speaks plain text, and only TLS is taken here")
        with Server() as server:
            said_before = server.log()
            check("PONG" not in redis_cli(server.port, "--tls"), "TLS where there is none")
            lines = server.log()[len(said_before):].splitlines()
            check(len(lines) == 1 and "it speaks TLS, and there is no certificate" in lines[0],
                  str(lines))


def test_wrong_files_are_refused_at_the_start_and_by_check():
    with authority() as ca:
        sets = [x for s in [*ca.options(), f"tls.key_file={ca.key('client')}"]
                for x in ("--set", s)]
        for command in [], ["check"]:
            done = subprocess.run([BINARY, *command, "conf/standalone.yaml", *sets],
                                  capture_output=True, text=True, timeout=30)
            check_equal(done.returncode, 78)
            check("does not fit the certificate" in done.stderr, done.stderr)


def test_tools():
    with authority() as ca, Server(*ca.options(), "resp.plain=no") as server:
        status = [BINARY, "status", "--port", server.port]
        check("all is well" in run(*status, *ca.flags()), "status")
        said = answer(*status, "--tls")
        check("unable to get local issuer certificate; name its certificate authority with "
              "--cacert" in said, said)
        said = answer(*status, "--cacert", ca.file("ca"))
        check("certificate required" in said, said)
        check("--cacert: open" in answer(*status, "--cacert", "/nowhere"), "no such file")
        check("Only TLS is taken" in answer(*status), "plain text")


def test_a_tool_that_is_suspended_during_its_handshake_goes_on():
    with authority() as ca, Server(*ca.options()) as server:
        server.process.send_signal(signal.SIGSTOP)
        words = [BINARY, "cli", "-p", server.port, *ca.flags(), "PING"]
        with subprocess.Popen([str(word) for word in words], stdout=subprocess.PIPE) as tool:
            for each in [signal.SIGSTOP, signal.SIGCONT] * 10:
                time.sleep(0.03)
                tool.send_signal(each)
            server.process.send_signal(signal.SIGCONT)
            check_equal(tool.stdout.read(), b"PONG\n")


def test_names_are_checked():
    with authority() as ca:
        stranger = ca.sign("stranger", address=None, host="elsewhere").options("stranger")
        with Server(*stranger) as source, Server(*ca.options(), "tls.links=yes") as server, \
                server.client() as c:
            ping = [BINARY, "cli", "-p", source.port, *ca.flags()]
            for flags in [], ["--check-names"]:
                said = answer(*ping, *flags, "ping")
                check("IP address mismatch" in said and "PONG" not in said, said)
            check_equal(answer(*ping, "--no-check-names", "ping").strip(), "PONG")
            c("REPLICAOF", "127.0.0.1", source.port)
            wait_for("it says why", lambda: "IP address mismatch" in server.log())
            c("CONFIG", "SET", "tls.check_names", "no")
            wait_for("it follows", lambda: info(c)["master_link_status"] == "up")


def test_check_tells_whether_other_nodes_will_accept_the_names():
    member = ["cluster.replication=raft", "cluster.node=1"]
    storage = ["mode=storage", "cluster.node=11", "cluster.coordinators=1=127.0.0.1:7501/7401",
               "cluster.listen=127.0.0.1:7411"]
    with authority() as ca:
        for lacking, *sets in ([None, *member, "cluster.members=1=localhost:7401/6380"],
                               ["127.0.0.2", *member, "cluster.members=1=127.0.0.2:7401/6380"],
                               [None, *storage], ["db", *storage, "cluster.announce=db:6380"],
                               [None, *storage, "cluster.announce=db:6380", "tls.check_names=no"]):
            sets = [f"--set={each}" for each in (*ca.options(), "tls.links=yes", *sets)]
            said = answer(BINARY, "check", *sets)
            check((f"does not name {lacking};" if lacking else "tls.links: yes") in said, said)


def test_a_plain_source_beside_encrypted_links():
    with authority() as ca, Server() as source, source.client() as there, \
            Server(*ca.options(), "tls.links=yes") as server, server.client() as c:
        there("SET", "k", "v")
        check_equal(c("CONFIG", "GET", "tls-replication")[1], b"yes")
        c("CONFIG", "SET", "tls-replication", "no")
        check_equal(c("CONFIG", "GET", "tls-cluster")[1], b"yes")
        c("REPLICAOF", "127.0.0.1", source.port)
        wait_for("it follows", lambda: c("GET", "k") == b"v")
        check("tls.replication needs a certificate"
              in there.error("CONFIG", "SET", "tls-replication", "yes"), "without a certificate")


def test_optional_tls_reaches_a_plain_redis():
    with authority() as ca, Redis("--repl-diskless-sync-delay", 0) as plain, \
            plain.client() as there, Server(*ca.options(), "tls.replication=optional") as server, \
            server.client() as c:
        c("SET", "moved", 1)
        check_equal(c("MIGRATE", "127.0.0.1", plain.port, "moved", 0, 10_000), "OK")
        there("SET", "k", "v")
        c("REPLICAOF", "127.0.0.1", plain.port)
        wait_for("it follows", lambda: info(c)["master_link_status"] == "up")
        wait_for("its watch", lambda: any("cmd=ping" in line for line in
                                          there("CLIENT", "LIST").decode().splitlines()))
        check_equal(c("MGET", "k", "moved"), [b"v", b"1"])


def test_new_certificates_under_load():
    with authority() as ca, Server(*ca.options(), "tls.reload_s=1") as server:
        context = ca.context()
        clients = [Client(server.port, tls=context) for _ in range(20)]
        days = []
        for days_left in 100, 200, 300:
            ca.sign("server", days=days_left)
            if days_left == 300:
                server.process.send_signal(signal.SIGHUP)

            def renewed(wanted=days_left):
                for client in clients:
                    client("INCR", "n")
                with Client(server.port, tls=context) as fresh:
                    seen = ssl.DER_cert_to_PEM_cert(fresh.socket.getpeercert(True))
                    fresh("INCR", "n")
                days.append(wanted)
                return seen == ssl.DER_cert_to_PEM_cert(
                    ssl.PEM_cert_to_DER_cert(ca.file("server").read_text()))
            wait_for(f"the certificate of {days_left} days", renewed)
        with Client(server.port, tls=context) as c:
            check_equal(int(c("GET", "n")), len(days) * 21)
        for client in clients:
            client.close()


def test_a_certificate_that_nodes_would_refuse_is_not_taken():
    with authority() as ca, Cluster(*ca.options(), "tls.links=yes", coordinators=1, storage=1,
                                    replicas=1, gateways=1) as cluster:
        def reload_and_wait(name, problem):
            cluster.servers[name].process.send_signal(signal.SIGHUP)
            with cluster.client(name, timeout=60) as c:
                wait_for(f"the health of {name}",
                         lambda: (b"old certificate stays" in c("INFO", "health")) == problem)
            check_equal(redis_cli(cluster.ports[name], *ca.flags()), "PONG")

        cluster.whole()
        stranger = Authority(ca.directory, "stranger").sign("server")
        for name in "g1", "s1":
            reload_and_wait(name, problem=True)
        said = answer(BINARY, "status", "--port", cluster.ports["s1"])
        check("would be refused by other nodes" in said, said)
        ca.sign("server")
        for name in "s1", "g1":
            reload_and_wait(name, problem=False)
        with cluster.client("s1", timeout=60) as c:
            said = c.error("CONFIG", "SET", "tls-ca-cert-file", str(stranger.file("stranger")))
            check("would be refused by other nodes" in said, said)


def test_a_cluster_goes_over_node_by_node():
    """No client of the gateway sees an error. Each node goes from plain text to both, and then to
    TLS alone."""
    with authority() as ca, Cluster(gateways=1, gateway_ports=True) as cluster:
        def restart(name, links):
            server = cluster.servers[name]
            server.stop()
            server.sets += [*ca.options(), f"tls.links={links}"]
            server.start()

        restart("g1", "optional")
        cluster.whole()
        told = load.Told()
        writers = [load.GatewayWriter({"g1": cluster.ports["g1"]}, f"w{i}", told=told)
                   for i in range(4)]
        with load.running(writers):
            for links in "optional", "yes":
                for name in cluster.coordinators() + cluster.storage():
                    restart(name, links)
                    cluster.healthy()
            wait_for("all clients go on", lambda at=time.monotonic(): all(
                w.last_sent > at for w in writers))
        with cluster.client("g1", timeout=60) as c:
            for writer in writers:
                writer.check(c)
        for name, port in cluster.ports.items():
            check_equal(redis_cli(port, *ca.flags()), "PONG", name)
        status = (BINARY, "status", "--port", cluster.ports["s2"], *ca.flags())
        wait_for("all is well", lambda: "all is well" in run(*status))
        with Client(cluster.links["s1"]) as c:
            c.send_raw(b"x" * 100)
            check(c.at_end(), "a node took plain text")


def test_the_secret_changes_node_by_node():
    with Cluster("cluster.secret=old", STEADY, coordinators=1, gateways=1) as cluster:
        for previous in "old", "":
            for name, server in cluster.servers.items():
                server.stop()
                server.sets += ["cluster.secret=new", f"cluster.previous_secret={previous}"]
                server.start()
                cluster.healthy()
                with cluster.client("g1", timeout=60) as c:
                    check_equal(c("SET", name, previous), "OK")
        for server in cluster.servers.values():
            check("wrong secret" not in server.log(), server.log())


if __name__ == "__main__":
    main(globals())
