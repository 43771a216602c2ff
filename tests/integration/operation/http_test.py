"""http.port: health and figures of every kind of process, what Prometheus makes of them, and
requests that are slow, huge or broken. Prometheus and promtool are Debian's `prometheus`; without
them what needs them is skipped."""
import contextlib
import json
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile

from fixtures.cluster import Cluster
from fixtures.harness import ROOT, Server, Skipped, check, check_equal, free_ports, main, wait_for
from fixtures.http_port import get, samples, served

NAMES = pathlib.Path(__file__).with_name("exporter_names.txt")
ALERTS = ROOT / "conf/alerts.yaml"
HOST = b"\r\nHost: x\r\n\r\n"


def names(port):
    return {name.partition("{")[0] for name in samples(port)}


def raw(port, data, timeout=20):
    """All that comes back until the connection ends."""
    with socket.create_connection(("127.0.0.1", port), timeout=timeout) as conn:
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            conn.sendall(data)
            conn.shutdown(socket.SHUT_WR)
        answer = b""
        with contextlib.suppress(ConnectionResetError):
            while part := conn.recv(65536):
                answer += part
        return answer


def promtool(*args, text=None):
    if shutil.which("promtool") is None:
        raise Skipped("no promtool: apt install prometheus")
    done = subprocess.run(["promtool", *args], input=text, capture_output=True, text=True)
    check(done.returncode == 0, f"promtool {args}: {done.stdout} {done.stderr}")


def ready(nodes):
    nodes.whole()
    for name, port in nodes.http.items():
        wait_for(f"{name} is ready", lambda at=port: get(at, "/ready")[0] == 200)


def test_health_and_paths():
    with served() as (_, port):
        check_equal(get(port, "/live"), (200, "alive\n"), "/live")
        check_equal(get(port, "/ready"), (200, "ready\n"), "/ready")
        status, text = get(port, "/metric")
        check(status == 404 and "/metrics" in text, text)
        check(raw(port, b"HEAD /live HTTP/1.0\r\n\r\n").endswith(b"\r\n\r\n"), "HEAD has no body")


def test_a_password_that_changes():
    with served("http.password=secret") as (server, port):
        check_equal(get(port, "/ready")[0], 200, "health is open")
        check_equal(get(port, "/metrics")[0], 401, "figures are not")
        check_equal(get(port, "/metrics", Authorization="Bearer secret")[0], 200, "password")
        with server.client() as c:
            c("CONFIG", "SET", "http.password", "other")
        check_equal(get(port, "/metrics", Authorization="Bearer secret")[0], 401, "old password")


def test_a_port_that_is_in_use():
    with served() as (_, port):
        server = Server(f"http.port={port}", wait=False)
        error = server.process.communicate(timeout=20)[1]
        server.close()
        check(f"http.port: 127.0.0.1:{port}" in error or "http.port" in error, error)


def test_not_ready_says_why():
    with Cluster(gateways=1, http=True) as nodes:
        ready(nodes)
        for name in ("c1", "c2", "s1", "s2"):
            nodes.servers[name].kill()
        for name, why in [("c3", "there is no primary"), ("s3", "shard 1: there is no primary"),
                          ("g1", "it is not connected to")]:
            port = nodes.http[name]
            wait_for(f"{name} is not ready: {why}",
                     lambda at=port, text=f"not ready: {why}": text in get(at, "/ready")[1])
            check_equal((get(port, "/ready")[0], get(port, "/live")[0]), (503, 200), name)


def test_figures_are_those_of_info():
    with served("slowlog.slower_than_us=0") as (server, port):
        with server.client() as c:
            for i in range(10):
                c("SET", f"k{i}", "v", "EX", 1000)
            c.send("EVAL", "return redis.error_reply('\\255\"a:b=,\\\\ x')", 0)
            check_equal(c.file.readline(), b'-\xff"a:b=,\\ x\r\n', "a script's own error")
            found = samples(port)
            info = c("INFO", "clients").decode()
        check_equal(found['redis_db_keys{db="db0"}'], "10", "keys")
        check_equal(found['redis_commands_total{cmd="set"}'], "10", "calls")
        check_equal(found['redis_errors_total{err="\\\\xff\\"a:b=,\\\\"}'], "1", "errors")
        check(int(found['holdfast_commit_seconds_count']) > 0, "commits")
        check_equal(found["redis_max_clients"], re.search(r"maxclients:(\d+)", info)[1], "limit")
        promtool("check", "metrics", text=get(port, "/metrics")[1])


def test_names_of_redis_exporter():
    wanted = {word for line in NAMES.read_text().splitlines() if line[0] != "#"
              for word in line.split()}
    known = {f"redis_{word}" for word in wanted if word[0] != "!"}
    with Cluster(gateways=1, shards=2, http=True) as nodes:
        ready(nodes)
        for name in nodes.storage():
            with nodes.client(name) as c:
                c("CONFIG", "SET", "latency-monitor-threshold", 1)
                c("EVAL", "for i = 1, 3e6 do end", 0)  # takes more than that
                c.error("NOSUCH")
        nodes.ask("g1", "SET", "k", "v")
        found = set().union(*(names(nodes.http[name]) for name in nodes.storage()))
    found = {re.sub("_(bucket|sum|count)$", "", name) for name in found}
    check_equal(known - found, set(), "missing")
    unknown = {name for name in found if name.startswith("redis_")} - known
    check_equal(unknown - {"redis_total_system_memory_bytes"}, set(), "not the exporter's")


# What each alarm is for, as minutes of figures; the others must not sound.
COORDINATOR = {'holdfast_info{role="coordinator"}': "1x30"}
SHARD = {'holdfast_shard_serves{shard="1"}': "1x30"}
BACKUP = 'holdfast_backup_age_seconds{shard="%d",kind="%s"}'
RESIDENT = 'redis_memory_used_rss_bytes{job="holdfast"}'
MOST_RESIDENT = 'holdfast_memory_max_rss_bytes{job="holdfast"}'
ALARMS = {
    "HoldfastDown": {'up{job="holdfast"}': "0x30"},
    "HoldfastNotReady": {"holdfast_ready": "0x30"},
    "HoldfastSlotsNotServed": {"redis_cluster_slots_fail": "5461x30"},
    "HoldfastDeviceFull": {'holdfast_problem{name="device-full"}': "1x30"},
    "HoldfastDeviceFillsUp": {"holdfast_device_free_bytes": "9x30",
                              "holdfast_device_bytes": "100x30"},
    "HoldfastMemoryFull": {'holdfast_problem{name="memory"}': "1x30"},
    "HoldfastMemoryAboveLimit": {RESIDENT: "201x30", MOST_RESIDENT: "200x30"},
    "HoldfastStoreDamaged": {'holdfast_problem{name="shard 2: records"}': "1x30"},
    "HoldfastDeviceStalls": {'holdfast_problem{name="stalled"}': "1x30"},
    "HoldfastCoordinatorDown": {'holdfast_problem{name="member node 2"}': "1x30", **COORDINATOR},
    "HoldfastNoCoordinator": {'holdfast_problem{name="coordinators"}': "1x30"},
    "HoldfastCopyLost": {'holdfast_problem{name="member node 2"}': "1x30"},
    "HoldfastOnlyTwo": {'holdfast_copy_lag_entries{node="2"}': "0x30"},
    "HoldfastWorkUnfinished": {'holdfast_notice{name="import-3fa2",state="stopped"}': "1x30"},
    "HoldfastSlowCommits": {'holdfast_commit_seconds_bucket{le="0.1"}': "0+90x30",
                            'holdfast_commit_seconds_bucket{le="0.2"}': "0+100x30",
                            'holdfast_commit_seconds_bucket{le="+Inf"}': "0+100x30"},
    "HoldfastWritesPaused": {"holdfast_writes_paused_total": "0+1x30"},
    "HoldfastClientsRefused": {'redis_rejected_connections_total{job="holdfast"}': "0+1x30"},
    "HoldfastCertificateEnds": {'holdfast_problem{name="certificate"}': "1x30"},
    "HoldfastCertificateRefused": {'holdfast_problem{name="tls-files"}': "1x30"},
    "HoldfastBackupStopped": {BACKUP % (1, "continuous"): "0x3", **SHARD},  # then a restart
    "HoldfastBackupOld": {BACKUP % (1, "single"): "100000+60x30", **SHARD},
    "HoldfastProblem": {'holdfast_problem{name="lost-writes"}': "1x30"},
    None: {'up{job="holdfast"}': "1x30", "holdfast_ready": "1x30",
           "redis_cluster_slots_fail": "0x30", "redis_cluster_slots_assigned": "16384x30",
           "holdfast_device_free_bytes": "50x30", "holdfast_device_bytes": "100x30",
           "holdfast_writes_paused_total": "7x30",
           RESIDENT: "201x30", MOST_RESIDENT: "0x30",  # It has no limit.
           BACKUP % (1, "single"): "3600+60x30", **SHARD,
           BACKUP % (2, "continuous"): "0x3",  # a shard that was merged into another
           'holdfast_copy_lag_entries{node="2"}': "0x30",
           'holdfast_copy_lag_entries{node="3"}': "0x30",
           'holdfast_notice{name="import-3fa2",state="running"}': "1x30",
           **COORDINATOR},
}
SILENT_BACKUP = {'holdfast_notice{name="backup-3fa2",state="stopped"}': "1x30"}
DISMISSED_BACKUP = {**ALARMS["HoldfastBackupStopped"],
                    "holdfast_restorable_to_timestamp_seconds": "1x3"}


def test_alarms():
    promtool("check", "rules", str(ALERTS))
    there = set(re.findall(r"alert: (\w+)", ALERTS.read_text()))
    check_equal(there, set(ALARMS) - {None}, "alarms that are tried here")
    sounding = 'count by (alertname) (ALERTS{alertstate="firing"})'
    tests = [{"interval": "1m",
              "input_series": [{"series": name, "values": v} for name, v in given.items()],
              "promql_expr_test": [{"expr": sounding, "eval_time": "25m", "exp_samples": [
                  {"labels": f'{{alertname="{alarm}"}}', "value": 1}] if alarm else []}]}
             for alarm, given in [*ALARMS.items(), ("HoldfastBackupStopped", SILENT_BACKUP),
                                  (None, DISMISSED_BACKUP)]]
    tests += [{"interval": "1m",
               "input_series": [{"series": f'holdfast_problem{{name="{name}"}}', "values": "1x30"}],
               "promql_expr_test": [{"expr": "count by (severity) (ALERTS)", "eval_time": "25m",
                                     "exp_samples": [{"labels": f'{{severity="{severity}"}}',
                                                      "value": 1}]}]}
              for name, severity in (("lost-writes", "critical"), ("clock-wrong", "warning"))]
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"rule_files": [str(ALERTS)], "evaluation_interval": "1m", "tests": tests}, file)
        file.flush()
        promtool("test", "rules", file.name)


def test_prometheus_scrapes_a_cluster():
    if shutil.which("prometheus") is None:
        raise Skipped("no prometheus: apt install prometheus")
    with Cluster(gateways=1, shards=2, http=True) as nodes, \
            tempfile.TemporaryDirectory() as directory:
        ready(nodes)
        ports = nodes.http.values()
        for port in ports:
            promtool("check", "metrics", text=get(port, "/metrics")[1])
        own, = free_ports(1)
        config = pathlib.Path(directory, "prometheus.yml")
        config.write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(ALERTS)],
            "scrape_configs": [{"job_name": "holdfast", "static_configs": [
                {"targets": [f"127.0.0.1:{port}" for port in ports]}]}]}))
        process = subprocess.Popen(
            ["prometheus", f"--config.file={config}", f"--storage.tsdb.path={directory}/data",
             f"--web.listen-address=127.0.0.1:{own}"], stderr=subprocess.DEVNULL)

        def ask(path):
            return json.loads(get(own, f"/api/v1/{path}")[1])["data"]

        def alerts():
            return {alert["labels"]["alertname"] for alert in ask("alerts")["alerts"]}

        try:
            wait_for("Prometheus answers", lambda: get(own, "/-/ready")[0] == 200)
            wait_for("it has scraped all",
                     lambda: len(ask("query?query=up==1")["result"]) == len(ports))
            check("HoldfastCoordinatorDown" not in alerts(), alerts())
            nodes.servers["c1"].kill()
            wait_for("it tells of a coordinator that is down",
                     lambda: {"HoldfastDown", "HoldfastCoordinatorDown"} <= alerts())
        finally:
            process.kill()
            process.wait()


def test_broken_huge_and_slow_requests():
    with served() as (server, port):
        for data, status in [(b"PING\r\n", 400), (b"\x16\x03\x01\x02\x00", 400),
                             (b"POST /live HTTP/1.1\r\nContent-Length: 9999\r\n\r\n", 405),
                             (b"GET /live HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello", 413),
                             (b"GET /" + b"a" * 100000, 414),
                             (b"GET / HTTP/1.1\r\n" + b"A: b\r\n" * 100000, 431),
                             (b"GET /live HTTP/3.0" + HOST, 505)]:
            answer = raw(port, data)
            check(answer.startswith(b"HTTP/1.1 %d " % status), f"{data[:30]}: {answer[:60]}")
        slow = [socket.create_connection(("127.0.0.1", port), timeout=30) for _ in range(200)]
        for conn in slow:
            with contextlib.suppress(OSError):
                conn.sendall(b"GET /li")
        check_equal(get(port, "/live")[0], 200, "others are answered meanwhile")
        with server.client() as c:
            check_equal(c("PING"), "PONG", "and so are clients")
        check(slow[-1].recv(100).startswith(b"HTTP/1.1 408 "), "a slow request ends")
        for conn in slow:
            conn.close()


if __name__ == "__main__":
    main(globals())
