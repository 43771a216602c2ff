"""Section tls: requests per second over TLS 1.3, with keys of one kind (P-256) at all servers."""
import argparse
import pathlib
import subprocess
from collections.abc import Sequence

from benchmark.rivals import Program
from benchmark.servers import Rival, free_port, start_holdfast, start_redis
from benchmark.speed import Case, compare, load_all, table_head, to_the_better, wanted

CASES: list[Case] = [
    ("SET P=32, TLS", ["-t", "set", "-P", "32", "--tls"], 1.0),
    ("GET P=32, TLS", ["-t", "get", "-P", "32", "--tls"], 1.0),
    ("SET P=1, TLS", ["-t", "set", "--tls"], 0.2),
    ("GET P=1, TLS", ["-t", "get", "--tls"], 0.2),
]


def certificate(directory: pathlib.Path) -> tuple[str, str]:
    """A self-signed certificate and its key, made on first use."""
    cert, key = directory / "tls.crt", directory / "tls.key"
    if not cert.exists():
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=bench", "-days", "2",
                        "-out", cert, "-keyout", key], check=True, capture_output=True)
    return str(cert), str(key)


def holdfast_tls(directory: pathlib.Path) -> list[str]:
    """The settings with which Holdfast serves clients with TLS and without."""
    cert, key = certificate(directory)
    return [f"tls.cert_file={cert}", f"tls.key_file={key}", "tls.clients=no"]


def rival_tls(directory: pathlib.Path, port: int) -> list[str]:
    """The options that give a rival a second port, for TLS."""
    cert, key = certificate(directory)
    return ["--tls-port", str(port), "--tls-cert-file", cert, "--tls-key-file", key,
            "--tls-auth-clients", "no"]


def start_rivals(directory: pathlib.Path, programs: Sequence[Program],
                 io_threads: int) -> list[Rival]:
    """Servers without persistence that have a second port for TLS."""
    servers = []
    for program in programs:
        port = free_port()
        more = [*rival_tls(directory, port), "--io-threads", str(io_threads)]
        server = start_redis(directory, None, f"{program.name}-{io_threads}", more, program.server)
        server.tls_port = port
        servers.append(server)
    return servers


def tls(options: argparse.Namespace, directory: pathlib.Path) -> None:
    servers = [start_holdfast(directory, False, [*holdfast_tls(directory), *options.holdfast_set]),
               *start_rivals(directory, options.rivals, Rival.io_threads)]
    print(f"\ntls: without persistence, 50 clients, 64-byte values, {options.keys:,} keys; medians "
          f"of {options.runs} alternating runs\n")
    table_head(["Holdfast", *(program.title for program in options.rivals)])
    load_all(servers, options)
    to_the_better(compare(servers, wanted(CASES, options.only), options), len(options.rivals))
    for server in servers:
        server.stop()
