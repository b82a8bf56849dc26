#!/usr/bin/python3
"""Builds stand-ins for the images of the example shop, and prints the path of their archive.

The images consist of the Debian packages that .ci/setup installs, so they need no registry. They have the names, entry points, users,
main variables and stop signals of the official images, but Debian's versions. The archive is an OCI layout, which both "docker load" and
"ctr images import" accept. Load it only into a daemon for tests, because it replaces the official images.
"""
import glob
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sysconfig
import tarfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
WEB = HERE.parents[2] / "cmd/stadion/cli/examples/shop/web"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
OCI = "application/vnd.oci.image."
ENTRY_POINT = "docker-entrypoint.sh"
TOOLS = """sh bash basename cat chmod chown cp cut date dirname echo env false find getent grep head hostname id install ln locale ls
    mkdir mv rm sed setpriv sleep stat tail tar test touch tr true wc"""
NGINX_CONF = """user nginx;
worker_processes auto;
error_log stderr notice;
events {}
http {
    access_log /dev/stdout;
    include /etc/nginx/conf.d/*.conf;
}
"""


def run(*command, check=True):
    return subprocess.run(command, capture_output=True, text=True, check=check).stdout


class Layer:
    """An uncompressed layer. Directories are created as they are needed."""

    def __init__(self):
        self.data = io.BytesIO()
        self.tar = tarfile.open(fileobj=self.data, mode="w")
        self.paths = {"/"}

    def add(self, path, content=b"", mode=0o755, **fields):
        if path in self.paths:
            return
        self.add_directory(os.path.dirname(path))
        self.paths.add(path)

        entry = tarfile.TarInfo(path[1:])
        for name, value in dict(fields, mode=mode, size=len(content)).items():
            setattr(entry, name, value)
        self.tar.addfile(entry, io.BytesIO(content))

    def add_directory(self, path, mode=0o755, owner=0):
        self.add(path, mode=mode, type=tarfile.DIRTYPE, uid=owner, gid=owner)

    def add_link(self, path, target):
        self.add(path, type=tarfile.SYMTYPE, linkname=target)

    def add_user(self, name, number):
        users = {"root": 0, "nobody": 65534, name: number}.items()
        self.add("/etc/passwd", "".join(f"{user}:x:{n}:{n}::/:/bin/sh\n" for user, n in users).encode(), 0o644)
        self.add("/etc/group", "".join(f"{user}:x:{n}:\n" for user, n in users).encode(), 0o644)

    def copy(self, *patterns):
        """Copies files of this machine, together with the libraries that they need."""
        files = []
        for pattern in patterns:
            matches = sorted(filter(os.path.isfile, glob.glob(pattern, recursive=True)))
            if not matches:
                raise SystemExit(f"{pattern} is not installed; run .ci/setup")
            files += [file for file in matches if not re.search(r"llvmjit|/test/|/man/|/config-3", file)]  # large and unused

        programs = [file for file in files if "bin/" in file or file.endswith(".so")]
        libraries = re.findall(r"(/\S+) \(0x", run("ldd", *programs, check=False))  # It fails for scripts.
        for file in files + sorted(set(libraries)):
            # Python uses a compiled module only if the time of its source is unchanged.
            path = re.sub("^/lib", "/usr/lib", os.path.normpath(file))
            self.add(path, Path(file).read_bytes(), mtime=int(os.path.getmtime(file)))


def build_base():
    layer = Layer()
    layer.copy(*(shutil.which(tool, path="/usr/bin:/usr/sbin") for tool in TOOLS.split()), "/usr/lib/locale/C.utf8/**")
    for name in "bin", "lib", "lib64":
        layer.add_link("/" + name, "usr/" + name)
    layer.add_directory("/tmp", 0o1777)
    layer.add_directory("/run")
    layer.add_link("/var/run", "/run")
    return layer


def build_postgres():
    home = max(glob.glob("/usr/lib/postgresql/*"))
    data = "/var/lib/postgresql/data"
    layer = Layer()
    layer.copy(home + "/bin/*", home + "/lib/*.so", home.replace("/lib/", "/share/") + "/**", "/usr/share/zoneinfo/UTC")
    layer.add_user("postgres", 999)
    layer.add_directory(data, 0o1777, 999)
    layer.add_directory("/run/postgresql", 0o3777, 999)
    layer.add("/usr/local/bin/" + ENTRY_POINT, (HERE / "postgres.sh").read_bytes())
    return layer, {"Entrypoint": [ENTRY_POINT], "Cmd": ["postgres"], "StopSignal": "SIGINT", "Volumes": {data: {}},
                   "ExposedPorts": {"5432/tcp": {}}, "Env": [f"PATH={PATH}:{home}/bin", "PGDATA=" + data, "LANG=C.utf8"]}


def build_redis():
    layer = Layer()
    layer.copy("/usr/bin/redis-cli", "/usr/bin/redis-check-rdb")
    layer.add_link("/usr/bin/redis-server", "redis-check-rdb")  # The name selects the program.
    layer.add_user("redis", 999)
    layer.add_directory("/data", owner=999)
    layer.add("/usr/local/bin/" + ENTRY_POINT, (HERE / "redis.sh").read_bytes())
    return layer, {"Entrypoint": [ENTRY_POINT], "Cmd": ["redis-server"], "WorkingDir": "/data", "Volumes": {"/data": {}},
                   "ExposedPorts": {"6379/tcp": {}}}


def build_nginx():
    layer = Layer()
    layer.copy("/usr/sbin/nginx", "/usr/bin/envsubst", "/usr/share/nginx/html/*")
    layer.add_user("nginx", 101)
    layer.add_directory("/var/lib/nginx")
    layer.add_directory("/var/log/nginx")
    layer.add("/etc/nginx/nginx.conf", NGINX_CONF.encode(), 0o644)
    layer.add("/etc/nginx/conf.d/default.conf", b"server { listen 80; root /usr/share/nginx/html; }\n", 0o644)
    layer.add("/" + ENTRY_POINT, (HERE / "nginx.sh").read_bytes())
    return layer, {"Entrypoint": ["/" + ENTRY_POINT], "Cmd": ["nginx", "-g", "daemon off;"], "StopSignal": "SIGQUIT",
                   "ExposedPorts": {"80/tcp": {}}}


def build_python():
    """The image already contains the packages of the shop's Dockerfile, and its pip does nothing."""
    packages = "gunicorn pkg_resources psycopg2 redis async_timeout deprecated packaging wrapt".split()
    layer = Layer()
    layer.copy("/usr/bin/python3", sysconfig.get_path("stdlib") + "/**", *(f"/usr/lib/python3/dist-packages/{p}/**" for p in packages))
    layer.add_user("www-data", 33)
    layer.add_link("/usr/local/bin/python", "/usr/bin/python3")
    layer.add_link("/usr/local/bin/pip", "/usr/bin/true")
    layer.add("/usr/local/bin/gunicorn", b'#!/bin/sh\nexec python -m gunicorn "$@"\n')
    return layer, {"Cmd": ["python3"]}


def build_web():
    """Returns the result of the shop's Dockerfile, for test clusters that cannot build images."""
    instructions = dict(re.findall(r"(?m)^([A-Z]+) (.*)", (WEB / "Dockerfile").read_text()))
    layer = Layer()
    for file in sorted(WEB.glob("*.*")):
        layer.add(f"{instructions['WORKDIR']}/{file.name}", file.read_bytes(), 0o644)
    return layer, {"Entrypoint": json.loads(instructions["ENTRYPOINT"]), "Cmd": json.loads(instructions["CMD"]),
                   "User": instructions["USER"], "WorkingDir": instructions["WORKDIR"]}


class Archive(Layer):
    """An OCI layout with the additional manifest.json that Docker needs before version 25."""

    def __init__(self):
        super().__init__()
        self.manifests, self.docker_manifests = [], []

    def add_blob(self, kind, content):
        digest = hashlib.sha256(content).hexdigest()
        self.add("/blobs/sha256/" + digest, content, 0o644)
        return {"mediaType": OCI + kind, "digest": "sha256:" + digest, "size": len(content)}

    def add_layer(self, layer):
        layer.tar.close()
        return self.add_blob("layer.v1.tar", layer.data.getvalue())

    def add_image(self, name, parents, layer, settings):
        """Adds an image and returns the descriptors of its layers."""
        layers = parents + [self.add_layer(layer)]
        config = self.add_blob("config.v1+json", encode({
            "architecture": run("dpkg", "--print-architecture").strip(), "os": "linux", "config": {"Env": ["PATH=" + PATH], **settings},
            "rootfs": {"type": "layers", "diff_ids": [entry["digest"] for entry in layers]}, "history": [{} for _ in layers]}))
        kind = "manifest.v1+json"
        manifest = self.add_blob(kind, encode({"schemaVersion": 2, "mediaType": OCI + kind, "config": config, "layers": layers}))
        full_name = name if "/" in name else "docker.io/library/" + name
        self.manifests.append({**manifest, "annotations": {"io.containerd.image.name": full_name}})

        paths = ["blobs/" + blob["digest"].replace(":", "/") for blob in [config] + layers]
        self.docker_manifests.append({"RepoTags": [name], "Config": paths[0], "Layers": paths[1:]})
        return layers

    def save(self, path):
        self.add("/oci-layout", encode({"imageLayoutVersion": "1.0.0"}), 0o644)
        self.add("/index.json", encode({"schemaVersion": 2, "manifests": self.manifests}), 0o644)
        self.add("/manifest.json", encode(self.docker_manifests), 0o644)
        self.tar.close()

        temporary = path.with_suffix(f".{os.getpid()}")  # Another test may be reading the archive.
        temporary.write_bytes(self.data.getbuffer())
        temporary.replace(path)


def encode(value):
    return json.dumps(value).encode()


def main():
    path = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "stadion/shop-images.tar")
    path.parent.mkdir(parents=True, exist_ok=True)
    sources = sorted(HERE.glob("*.*")) + sorted(WEB.glob("*.*")) + [WEB / "Dockerfile", Path("/var/lib/dpkg/status")]
    checksum = hashlib.sha256(b"".join(file.read_bytes() for file in sources)).hexdigest()
    checksum_file = path.with_suffix(".sources")

    is_current = path.exists() and checksum_file.exists() and checksum_file.read_text() == checksum
    if not is_current:
        archive = Archive()
        base = [archive.add_layer(build_base())]
        archive.add_image("postgres:17", base, *build_postgres())
        archive.add_image("redis:7", base, *build_redis())
        archive.add_image("nginx:1.27", base, *build_nginx())
        python = archive.add_image("python:3.13-slim", base, *build_python())
        archive.add_image("shop-web:1.0", python, *build_web())
        archive.save(path)
        checksum_file.write_text(checksum)
    print(path)


if __name__ == "__main__":
    main()
