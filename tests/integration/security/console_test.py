"""The routes behind the dashboard's keys and console: whom they admit, and what runs there."""
import contextlib
import http.client
import json
import re
import ssl
import subprocess
import tempfile
import threading
import urllib.parse

from fixtures.certificates import Authority
from fixtures.cluster import PATIENT, Cluster
from fixtures.harness import (BINARY, ROOT, Client, Server, base_port, check, check_equal,
                              free_ports, main, run, wait_for)
from fixtures.http_port import bearer, get, served
from fixtures.machines import machine
from fixtures.partners import NGINX

READER = "reader on >r-secret ~app:* +@read"
PROXY = {"X-Forwarded-For": "192.0.2.7"}
REMOTE = ["http.console=remote", "resp.bind=*"]


class Page:
    """Sends what the dashboard's page sends. A header that is None is left out."""

    prefix = ""  # of the paths, behind a proxy

    def __init__(self, port, tls=None, **headers):
        self.port, self.tls, self.token = port, tls, "none"
        host = headers.get("Host", f"127.0.0.1:{port}")
        self.headers = {"Host": host, "Origin": f"http://{host}"} | headers

    def post(self, path, body):
        """Status and body."""
        conn = (http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls) if self.tls
                else http.client.HTTPConnection("127.0.0.1", self.port))
        with contextlib.closing(conn):
            conn.request("POST", f"{self.prefix}/api/{path}", body,
                         {name: value for name, value in self.headers.items() if value})
            answer = conn.getresponse()
            return answer.status, answer.read().decode("latin1")

    def try_login(self, user="default", password=""):
        return self.post("login", Client.encode(user, password))

    def log_in(self, user="default", password=""):
        status, self.token = self.try_login(user, password)
        check_equal(status, 200, self.token)
        return self

    def try_run(self, *lines, db=0):
        return self.post("run", "\n".join([f"{self.token} {db}", *lines, ""]).encode())

    def __call__(self, *lines, db=0):
        status, replies = self.try_run(*lines, db=db)
        check_equal(status, 200, replies)
        return replies


def refused(answer, status, words):
    check(answer[0] == status and words in answer[1], f"not {status} with {words!r}: {answer}")


def test_commands_have_the_rights_of_the_user():
    with served("resp.password=secret") as (server, port), server.client() as c:
        c("AUTH", "secret")
        c("ACL", "SETUSER", *READER.split())
        c("SET", "app:1", b"\0\xff")
        refused(Page(port).try_run("GET app:1"), 410, "log in")
        refused(Page(port).try_login("default", "wrong"), 403, "WRONGPASS")
        page = Page(port).log_in("reader", "r-secret")
        check_equal(page("GET app:1"), "$2\r\n\0\xff\r\n")
        check(page("SET app:1 x").startswith("-NOPERM"), "a write")
        check(page("GET other").startswith("-NOPERM"), "another key")
        refused(page.try_run("GET app:1", db=1), 403, "NOPERM")
        logged = [dict(zip(entry[::2], entry[1::2])) for entry in c("ACL", "LOG")]
        check_equal([entry[b"object"] for entry in logged], [b"select", b"other", b"set", b"AUTH"])
        check(b"name=dashboard" in logged[0][b"client-info"], logged[0])

        c("ACL", "SETUSER", "reader", "+set")
        check_equal(page("SET app:1 x"), "+OK\r\n", "new rights hold at once")
        c("CLIENT", "KILL", "USER", "reader")
        check_equal(page("MULTI", "SET app:1 y", "EXEC").count("\r\n"), 1, "MULTI is denied")
        check_equal(page("GET app:1"), "$1\r\nx\r\n", "nothing ran behind the denied MULTI")
        c("ACL", "DELUSER", "reader")
        refused(page.try_run("GET app:1"), 410, "WRONGPASS")


def test_no_state_outlasts_a_request():
    with served() as (server, port), server.client() as c:
        page = Page(port).log_in()
        for line in ["SUBSCRIBE a", "psubscribe a*", "MONITOR", "SYNC", "AUTH a b", "HELLO 3",
                     "RESET", "SELECT 1", "TRACE SELECT 1", "WATCH a", "CLIENT REPLY OFF",
                     "BLPOP a 0", "BLPOP a 11", "XREAD BLOCK 0 STREAMS a $", "WAIT 1 0"]:
            refused(page.try_run("SET ran 1", line), 400, "cannot run in the console")
        refused(page.try_run("MULTI", "SET ran 1"), 400, "MULTI has no EXEC")
        refused(page.try_run('SET ran "1'), 400, "unbalanced quotes")
        refused(page.try_run("PING", db=16), 400, "out of range")
        check_equal(c("EXISTS", "ran"), 0, "a refused request runs nothing")
        check_equal(page("MULTI", "INCR n", "EXEC", db=2), "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n")
        check_equal([page("EXISTS n", db=db) for db in (0, 2, 0)], [":0\r\n", ":1\r\n", ":0\r\n"])
        check_equal(page("BLPOP a 0.01"), "*-1\r\n")


def test_a_request_that_waits():
    with served() as (server, port), server.client() as c:
        page, answers = Page(port).log_in(), []

        def blocked():
            thread = threading.Thread(target=lambda: answers.append(page("BLPOP a 10", "PING")))
            thread.start()
            wait_for("it waits", lambda: b"blocked_clients:1" in c("INFO", "clients"))
            return thread
        thread = blocked()
        refused(page.try_run("PING"), 409, "still running")
        c("RPUSH", "a", "x")
        thread.join()
        thread = blocked()
        c("CLIENT", "KILL", "TYPE", "normal")
        thread.join()
        check_equal(answers, ["*2\r\n$1\r\na\r\n$1\r\nx\r\n+PONG\r\n",
                              "-ERR the server has closed the connection: the command may or may "
                              "not have taken effect\r\n"])


def test_sizes_and_sessions_are_bounded():
    with served() as (server, port), server.client() as c:
        page = Page(port).log_in()
        c("SETRANGE", "large", 9 << 20, "x")
        check_equal(len(page("GET large", "SET ran 1")), 1 << 20, "the reply is cut")
        check_equal(page("EXISTS ran"), ":0\r\n", "and ends the request")
        check_equal(page(*[f"APPEND long {'x' * 50_000}"] * 5)[-9:], ":250000\r\n")
        refused(page.try_run(*[f"APPEND long {'x' * 50_000}"] * 6), 413, "256 KiB")
        refused(page.try_run(*["PING"] * 1001), 400, "1,000 commands")
        for _ in range(70):
            page.try_login("nobody")
        check_equal(page("PING"), "+PONG\r\n", "failed logins end no session")
        newest = [Page(port).log_in() for _ in range(32)][-1]
        refused(page.try_run("PING"), 410, "log in")
        newest.post("logout", f"{newest.token}\n")
        refused(newest.try_run("PING"), 410, "log in")
        c("CONFIG", "SET", "maxclients", 1)
        refused(page.try_login(), 503, "max number of clients")


def test_other_sites_are_refused():
    with served("http.password=word") as (server, port), server.client() as c:
        refused(Page(port).try_login(), 401, "http.password")
        c("CONFIG", "SET", "http.password", "")
        token = Page(port).log_in().token
        for headers, why in [({"Origin": "http://other.example"}, "Origin"),
                             ({"Origin": f"http://127.0.0.1:{port + 1}"}, "Origin"),
                             ({"Origin": "null"}, "Origin"), ({"Origin": None}, "Origin"),
                             ({"Host": f"rebound.example:{port}"}, "http.hosts"),
                             (PROXY, "http.console")]:
            page = Page(port, **headers)
            page.token = token
            refused(page.try_login(), 403, why)
            refused(page.try_run("PING"), 403, why)
        page = Page(port, Host=f"localhost:{port}").log_in()
        c("CONFIG", "SET", "http.console", "no")
        refused(page.try_run("PING"), 403, "turned off")
        check_equal(get(port, "/api/cluster", Host="any.example")[0], 200, "figures stay open")


def test_beyond_loopback():
    with served("http.console=remote", "http.hosts=db.example") as (server, port), \
            server.client() as c:
        c("ACL", "SETUSER", *READER.split())
        c("ACL", "SETUSER", "open", "on", "nopass", "+@all")
        page = Page(port, Host="db.example")
        refused(page.try_login("reader", "r-secret"), 403, "resp.bind")
        c("CONFIG", "SET", "bind", "*")
        refused(page.try_login("reader", "r-secret"), 403, "protected mode")
        c("CONFIG", "SET", "protected-mode", "no")
        for user in "default", "open":
            refused(page.try_login(user, "anything"), 403, "has no password")
        page.token = Page(port).log_in().token
        refused(page.try_run("PING"), 410, "log in")
        check_equal(page.log_in("reader", "r-secret")("GET app:1"), "$-1\r\n")


def test_behind_a_proxy_on_this_machine():
    """The headers are those of Debian's proxy_params for nginx, at port 8080."""
    with served("http.console=remote", "http.hosts=db.example", "resp.password=word") as (_, port):
        headers = PROXY | {"Host": "db.example", "Cookie": "a=" + "b" * 30000}
        page = Page(port, **headers, Origin="https://db.example:8080")
        check_equal(page.log_in("default", "word")("PING"), "+PONG\r\n")
        refused(Page(port, **headers, Origin="https://other.example").try_login(), 403, "Origin")
        refused(Page(port, Host="db.example", Origin="http://db.example:8080").try_login(), 403,
                "Origin")


@contextlib.contextmanager
def nginx(directory, port):
    """Gives the port of a proxy with the manual's location, and Debian's proxy_params."""
    public, = free_ports(1)
    location = re.search(r"location /holdfast/ {.*?}", (ROOT / "docs/DASHBOARD.md").read_text(),
                         re.S)[0].replace("9380", str(port))
    (directory / "proxy_params").write_text(
        "proxy_set_header Host $http_host; proxy_set_header X-Real-IP $remote_addr;"
        "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
        "proxy_set_header X-Forwarded-Proto $scheme;")
    paths = "".join(f"{name}_temp_path {directory}/nginx;"
                    for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (directory / "nginx.conf").write_text(
        f"daemon off; master_process off; user root; pid {directory}/nginx.pid; events {{}}"
        f"http {{ access_log off; {paths} server {{ listen 127.0.0.1:{public}; {location} }} }}")
    with subprocess.Popen([NGINX.program("nginx"), "-e", "stderr", "-c",
                           directory / "nginx.conf"]) as process:
        try:
            wait_for("nginx", lambda: get(public, "/"))
            yield public
        finally:
            process.terminate()


def test_behind_nginx():
    with served("http.console=remote", "http.hosts=db.example", "resp.password=word") as (
            server, port), nginx(server.directory, port) as public:
        headers = {"Host": f"db.example:{public}", "Cookie": "a=" + "b" * 8000} | bearer("word")
        status, page = get(public, "/holdfast/", **headers)
        check(status == 200 and "<title>" in page, page)
        for path in ("api/cluster", *re.findall(r'(?:src|href)="([^"#:]+)"', page)):
            url = urllib.parse.urljoin("/holdfast/", path)
            check_equal(get(public, url, **headers)[0], 200, url)
        page = Page(public, **headers)
        page.prefix = "/holdfast"
        refused(page.try_login("default", "wrong"), 403, "WRONGPASS")
        check_equal(page.log_in("default", "word")("SET k v", "GET k"), "+OK\r\n$1\r\nv\r\n")


def test_tls_only_and_client_certificates():
    with tempfile.TemporaryDirectory() as directory:
        ca = Authority(directory).sign("server").sign("client")
        with served(*ca.options(), "resp.plain=no") as (_, port):
            refused(Page(port).try_login(), 403, "https://")
            tls = ssl.create_default_context(cafile=ca.file("ca"))
            tls.check_hostname = False
            with contextlib.suppress(OSError):
                check(False, f"without a certificate: {Page(port, tls).try_login()}")
            tls.load_cert_chain(ca.file("client"), ca.key("client"))
            check_equal(Page(port, tls).log_in()("PING"), "+PONG\r\n")


def is_one_server(page):
    """All keys are reached, whichever node has them, and a new user holds everywhere."""
    keys = [f"app:{i}" for i in range(20)]
    check_equal(page("MSET " + " ".join(f"{key} v" for key in keys), "DBSIZE"), "+OK\r\n:20\r\n")
    found, cursor = [], None
    while cursor != "0":
        lines = page(f"SCAN {cursor or 0} COUNT 1000").split("\r\n")
        cursor, found = lines[2], found + lines[5::2]
    check_equal(sorted(found), sorted(keys))
    check_equal(page("SET k v", "DBSIZE", db=3), "+OK\r\n:1\r\n")
    check("$3\r\nset\r\n" in page("SET app:1 v", "WHY app:1"), "WHY")
    check_equal(page(f"ACL SETUSER {READER}"), "+OK\r\n")
    reader = Page(page.port).log_in("reader", "r-secret")
    check_equal(reader("GET app:1"), "$1\r\nv\r\n")
    for line in "SET app:1 x", "CONFIG GET *", "ACL SETUSER reader +@all", "SHARD INFO":
        check(reader(line).startswith("-NOPERM"), line)
    check("reader" in page("ACL LOG"), "ACL LOG")
    check_equal(page("ACL DELUSER reader"), ":1\r\n")
    refused(reader.try_run("GET app:1"), 410, "WRONGPASS")


@contextlib.contextmanager
def group(*sets):
    """The members, and their HTTP ports. Only the first has a gateway."""
    ports = free_ports(10)
    members = " ".join(f"{n + 1}=127.0.0.1:{ports[n]}/{ports[n + 3]}" for n in range(3))
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Server(
            "cluster.replication=raft", f"cluster.members={members}", f"cluster.node={n + 1}",
            f"resp.port={ports[n + 3]}", f"http.port={ports[n + 6]}", "engine.wal_bytes=8mb",
            f"gateway.port={ports[9] if n == 0 else 0}", *sets, wait=False)) for n in range(3)]
        for node in nodes:
            node.wait_ready()
        for port in ports[6:9]:
            wait_for("it is ready", lambda at=port: get(at, "/ready")[0] == 200)
        yield nodes, ports[6:9]


def status(port, password=""):
    return json.loads(get(port, "/api/cluster", **bearer(password))[1])


def test_any_member_of_a_group():
    with group("resp.password=secret") as (nodes, ports):
        refused(Page(ports[1]).try_login(), 403, "WRONGPASS")
        pages = [Page(port).log_in("default", "secret") for port in ports]
        check_equal([page("INCR n", db=1) for page in pages], [":1\r\n", ":2\r\n", ":3\r\n"])
        is_one_server(pages[1])
        primary = status(ports[0], "secret")["shards"][0]["primary"] - 1
        nodes[primary].stop()
        del pages[primary]
        check_equal([page("INCR n", db=1) for page in pages], [":4\r\n", ":5\r\n"])


def test_a_visitor_does_not_get_the_login_of_the_gateway():
    with tempfile.NamedTemporaryFile("w") as users:
        users.write("user default on >secret ~* +@read\nuser inner on >own ~* &* +@all\n"
                    "user open on nopass ~* +@all\n")
        users.flush()
        with group(f"resp.acl_file={users.name}", "gateway.user=inner", "gateway.password=own",
                   *REMOTE) as (nodes, ports):
            for port in ports[:2]:
                refused(Page(port).try_login(), 403, "WRONGPASS")
                page = Page(port).log_in("default", "secret")
                for line in "SET k v", "CONFIG GET gateway.password", "ACL SETUSER default +@all":
                    check(page(line).startswith("-NOPERM"), line)
                refused(Page(port, **PROXY).try_login("open", "x"), 403, "has no password")
                check_equal(Page(port, **PROXY).log_in("inner", "own")("SET k v"), "+OK\r\n")
            nodes[2].stop()
            nodes[2].sets = [one for one in nodes[2].sets if not one.startswith("gateway.")]
            nodes[2].start()
            page = Page(ports[2]).log_in("inner", "own")
            check_equal(page("GET k"), "$1\r\nv\r\n", "keys need no login of the gateway")
            remedy = page("CLIENT LIST")
            check("set resp.password" in remedy, remedy)


def test_a_cluster_at_its_coordinator():
    with Cluster(PATIENT, "memory.limit=100mb", coordinators=1, shards=3, replicas=1,
                 http=True) as cluster, tempfile.TemporaryDirectory() as directory:
        cluster.whole()
        port = cluster.http["c1"]
        page = Page(port).log_in()
        is_one_server(page)
        check("127.0.0.1" in page("NODE LIST"), "an operator's command")
        wait_for("the nodes tell their calls and limits", lambda: page("DBSIZE") and all(
            "dbsize" in node.get("recent_calls", ()) and node["memory_limit_bytes"] == 100 << 20
            for node in status(port)["nodes"]))
        check("last_backup_ms" not in status(port), "there was no backup")
        run(BINARY, "backup", f"{directory}/backup", "--port", cluster.ports["s1"])
        wait_for("the backup is told", lambda: "last_backup_ms" in status(port))


def test_several_processes():
    with base_port() as port, tempfile.TemporaryDirectory() as directory:
        ca = Authority(directory).sign("server")
        with machine(2, f"http.port={port}", "resp.password=secret") as server:
            is_one_server(Page(port).log_in("default", "secret"))
            check_equal(status(port, "secret")["processes"], 2)
            server.stop()
        with machine(2, f"http.port={port}", *ca.options(), "tls.clients=no",
                     "resp.plain=no") as server:
            refused(Page(port).try_login(), 403, "https://")
            tls = ssl.create_default_context(cafile=ca.file("ca"))
            tls.check_hostname = False
            check_equal(Page(port, tls).log_in()("MSET a 1 b 2", "DBSIZE"), "+OK\r\n:2\r\n")
            server.stop()


def test_history_counts_what_clients_do():
    with served() as (server, port), server.client() as c:
        def grown():
            c.pipeline([["SET", "k", "v"], ["GET", "k"], ["GET", "none"]] * 10)
            sums = json.loads(get(port, "/api/history?range_s=86400")[1])["sums"]
            return all(sum(sums[name]) for name in ("reads", "writes", "hits", "misses", "clients"))
        wait_for("the history has it", grown)
        check_equal(get(port, "/api/history?range_s=7")[0], 400)


if __name__ == "__main__":
    main(globals())
