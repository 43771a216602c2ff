#!/usr/bin/env python3
"""Packs the static programs as container images. It needs no daemon, registry or root.

Usage: scripts/image.py DIRECTORY ARCH...   (`make image` builds what it needs)

DIRECTORY holds holdfast-ARCH, and gets:
  holdfast-image.tar        an OCI archive for all those processors, to copy to a registry
  holdfast-image-ARCH.tar   the image of one processor, for `docker load` and `podman load`
"""
import gzip
import hashlib
import io
import json
import pathlib
import re
import subprocess
import sys
import tarfile
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent
OCI = "application/vnd.oci.image."
SECOND = 10**9

# The data directory is the program's default, ./data. Clients and probes come from outside of the
# container; the server refuses such clients until it has a password. No variable here may set an
# option, because it would override the user's file.
SETTINGS = {
    "Entrypoint": ["holdfast"],
    "Env": ["PATH=/usr/bin", "HOLDFAST_DEFAULT_BIND=* -::*"],
    "User": "999:999",
    "WorkingDir": "/",
    "Volumes": {"/data": {}},
    "ExposedPorts": {"6380/tcp": {}, "9380/tcp": {}},
    "Healthcheck": {"Test": ["CMD", "holdfast", "health"], "Interval": 10 * SECOND,
                    "Timeout": 5 * SECOND, "StartPeriod": 300 * SECOND},
}

Files = dict[str, bytes]


def archive(files: Files, modes: dict[str, int] | None = None) -> bytes:
    """A tar file that depends on nothing but its arguments. Names of directories end in /."""
    parents = {name[:slash.end()]: b"" for name in files for slash in re.finditer("/", name)}
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, content in sorted((parents | files).items()):
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            if name.endswith("/"):
                entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            entry.mode = (modes or {}).get(name, entry.mode)
            tar.addfile(entry, io.BytesIO(content))
    return out.getvalue()


def rclone_files(sysroot: pathlib.Path) -> Files:
    """Debian's rclone, through which a backup reaches a bucket, and the C library that it loads."""
    # Debian 12 has its libraries in /lib, and Debian 13 in /usr/lib.
    libc, = (path for top in ("lib", "usr/lib") for path in sysroot.glob(f"{top}/*/libc.so.6"))
    loader, = libc.parent.glob("ld-linux-*.so.?")
    files = {f"lib/{libc.parent.name}/{name}": (libc.parent / name).read_bytes()
             for name in ("libc.so.6", "libresolv.so.2")}
    files[f"{'lib64' if 'x86-64' in loader.name else 'lib'}/{loader.name}"] = loader.read_bytes()
    files["usr/bin/rclone"] = (sysroot / "usr/bin/rclone").read_bytes()
    return files


def root_file_system(program: pathlib.Path, sysroot: pathlib.Path) -> bytes:
    authorities = sorted(sysroot.glob("usr/share/ca-certificates/mozilla/*.crt"))
    notices = {path.name: path for path in sysroot.glob("notices/*")} | {
        "RELINKING": ROOT / "packaging/RELINKING",
        "ca-certificates": sysroot / "usr/share/doc/ca-certificates/copyright",
        "rclone": sysroot / "usr/share/doc/rclone/copyright"}
    programs = rclone_files(sysroot) | {"usr/bin/holdfast": program.read_bytes()}
    files = programs | {
        "data/": b"",
        "etc/group": b"root:x:0:\nholdfast:x:999:\n",
        "etc/passwd": b"root:x:0:0::/:/nonexistent\nholdfast:x:999:999::/data:/nonexistent\n",
        "etc/ssl/certs/ca-certificates.crt": b"\n".join(path.read_bytes() for path in authorities),
        "tmp/": b"",
        "usr/share/doc/holdfast/copyright": (ROOT / "debian/copyright").read_bytes(),
    }
    for name, path in notices.items():
        files[f"usr/share/doc/holdfast/notices/{name}"] = path.read_bytes()
    # A new volume takes its mode from /data, and the server may run as any user.
    return archive(files, {"data/": 0o777, "tmp/": 0o1777} | dict.fromkeys(programs, 0o755))


def digest(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def encode(document: Any) -> bytes:
    return json.dumps(document).encode()


def add_blob(blobs: Files, kind: str, content: bytes) -> dict[str, Any]:
    """Returns the descriptor by which other documents refer to the blob."""
    blobs["blobs/" + digest(content).replace(":", "/")] = content
    return {"mediaType": OCI + kind, "digest": digest(content), "size": len(content)}


def add_document(blobs: Files, kind: str, **fields: Any) -> dict[str, Any]:
    return add_blob(blobs, kind, encode({"schemaVersion": 2, "mediaType": OCI + kind} | fields))


def write(path: pathlib.Path, files: Files) -> None:
    path.write_bytes(archive(files))
    print(f"{path}: {path.stat().st_size / 10**6:.1f} MB")


def main(directory: pathlib.Path, architectures: list[str]) -> None:
    version = re.findall(r'kHoldfastVersion = "(.*)"', (ROOT / "src/base/version.h").read_text())[0]
    revision = subprocess.check_output([ROOT / "scripts/revision.sh"], text=True).strip()
    labels = {"org.opencontainers.image.version": version,
              "org.opencontainers.image.revision": revision}
    blobs: Files = {}
    manifests = []
    for arch in architectures:
        layer = root_file_system(directory / f"holdfast-{arch}", ROOT / "build" / arch / "sysroot")
        packed = gzip.compress(layer, compresslevel=6, mtime=0)
        platform = {"os": "linux", "architecture": arch}
        config = encode(platform | {"config": SETTINGS | {"Labels": labels},
                                    "rootfs": {"type": "layers", "diff_ids": [digest(layer)]}})
        manifests.append(add_document(
            blobs, "manifest.v1+json", config=add_blob(blobs, "config.v1+json", config),
            layers=[add_blob(blobs, "layer.v1.tar+gzip", packed)]) | {"platform": platform})
        # Docker's format: older versions of Docker load no OCI archive, and podman ignores the
        # health check in one.
        write(directory / f"holdfast-image-{arch}.tar", {
            "config.json": config, "layer.tar.gz": packed,
            "manifest.json": encode([{"Config": "config.json", "Layers": ["layer.tar.gz"],
                                      "RepoTags": [f"holdfast:{version}", "holdfast:latest"]}])})
    index = add_document(blobs, "index.v1+json", manifests=manifests)
    index["annotations"] = {"org.opencontainers.image.ref.name": f"holdfast:{version}"}
    write(directory / "holdfast-image.tar", blobs | {
        "oci-layout": encode({"imageLayoutVersion": "1.0.0"}),
        "index.json": encode({"schemaVersion": 2, "manifests": [index]})})


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), sys.argv[2:])
