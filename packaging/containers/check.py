"""Runs the command lines, environments and probes of the manifests without a container engine. Usage: check.py BINARY

Each node or proxy is process 1 and user 991, with a network namespace and a read-only root of its own. `make containers` runs this
as root, in namespaces that end with it.
"""

import importlib
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness.nodes import NODES, TIMEOUT, eventually

# PyYAML comes without type annotations.
yaml = importlib.import_module("yaml")
HERE = Path(__file__).parent
BINARY = Path(sys.argv[1]).absolute()
USER = 991
# The sidecar's number among the containers.
PROXY = len(NODES) + 1
PATH = "/app:/usr/sbin:/usr/bin"
ENTER = f"""
root=$1/root binary=$2 data=$3 secrets=$4 node=$5 scratch=$6; cd "$1"; shift 6
mount -t tmpfs -o mode=755 root "$root"
mkdir -p "$root"/{{app,usr,opt,etc,dev,proc,"$data","$secrets"}}
ln -s usr/lib usr/lib64 "$root"
ln -s usr/bin "$root"
touch "$root"/{{app/kintsugi,etc/hosts}}
echo kintsugi:x:{USER}:{USER}::/var/lib/kintsugi:/bin/sh > "$root/etc/passwd"
for pair in /usr:usr /opt:opt /dev:dev "$binary:app/kintsugi" hosts:etc/hosts "secrets:$secrets"; do
  mount --bind -o ro "${{pair%:*}}" "$root/${{pair##*:}}"
done
mount --bind "$node" "$root/$data"
mount -t tmpfs -o size=64m shm "$root/dev/shm"
mkdir -p "$root/var/tmp"
[ -z "$scratch" ] || mount -t tmpfs scratch "$root/$scratch"
mount -t proc proc "$root/proc"
mount -o remount,ro "$root"
exec chroot --userspec={USER}:{USER} "$root" "$@"
"""


@dataclass
class Container:
    host: str
    command: list[str]
    environment: dict[str, str]
    data: str
    secrets: str
    scratch: str
    probes: list[list[str]]


def pod(node: int) -> Container:
    *_, manifest = yaml.safe_load_all((HERE / "kubernetes.yaml").read_text())
    spec = manifest["spec"]
    container = spec["template"]["spec"]["containers"][0]
    index = str(spec["ordinals"]["start"] + node - 1)
    fields = {"metadata.labels['apps.kubernetes.io/pod-index']": index}
    environment = {each["name"]: fields[each["valueFrom"]["fieldRef"]["fieldPath"]] for each in container["env"]}
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    host = f"{manifest['metadata']['name']}-{index}.{spec['serviceName']}"
    requests = [container[name]["httpGet"] for name in ["livenessProbe", "readinessProbe"]]
    probes = [["curl", "-fsS", f"http://{host}:{get['port']}{get['path']}"] for get in requests]
    command = ["kintsugi", *container["args"]]
    return Container(host, command, environment, mounts["data"], mounts["secrets"], mounts["scratch"], probes)


def service(node: int) -> Container:
    name, spec = list(yaml.safe_load((HERE / "compose.yaml").read_text())["services"].items())[node - 1]
    data, probe = spec["volumes"][0].split(":")[1], spec["healthcheck"]["test"][1:]
    command = ["kintsugi", *spec["command"]]
    return Container(name, command, spec["environment"], data, "/run/secrets", spec["volumes"][1], [probe])


def pod_sidecar() -> Container:
    spec = yaml.safe_load((HERE / "kubernetes-proxy.yaml").read_text())["spec"]["template"]["spec"]
    (container,) = spec["initContainers"]
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    get = container["startupProbe"]["httpGet"]
    probe = ["curl", "-fsS", f"http://shop:{get['port']}{get['path']}"]
    return Container("shop", container["command"], {}, mounts["proxy-data"], mounts["proxy-secrets"], "", [probe])


def service_sidecar() -> Container:
    spec = yaml.safe_load((HERE / "compose.yaml").read_text())["services"]["shop-proxy"]
    data, probe = spec["volumes"][0].split(":")[1], spec["healthcheck"]["test"][1:]
    return Container("shop", spec["entrypoint"] + spec["command"], {}, data, "/run/secrets", "", [probe])


def ip(*commands: str) -> None:
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


class Deployment:
    last_address = 0

    def __init__(self, folder: Path, containers: list[Container]) -> None:
        self.folder = folder
        self.containers = dict(zip(NODES, containers, strict=True))
        self.addresses: dict[int, int] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        for name in ["root", "secrets", *map(str, [*NODES, PROXY])]:
            (folder / name).mkdir()
            os.chown(folder / name, 0, USER)
            (folder / name).chmod(0o2770)
        seed = subprocess.check_output([BINARY, "init", "--peers", ",".join(each.host for each in containers)])
        for name, contents in [("cluster.seed", seed), ("password", b"check")]:
            self.add_secret(name, contents)

    def add_secret(self, name: str, contents: bytes) -> None:
        (self.folder / "secrets" / name).write_bytes(contents)
        (self.folder / "secrets" / name).chmod(0o440)

    def inside(self, node: int, *words: str) -> list[str]:
        container = self.containers[node]
        environment = ["env", "-i", f"PATH={PATH}", *(f"{name}={text}" for name, text in container.environment.items())]
        namespaces = ["ip", "netns", "exec", f"n{self.addresses[node]}", "unshare", "--pid", "--fork", "--mount"]
        places = [str(self.folder), str(BINARY), container.data, container.secrets, str(node), container.scratch]
        return [*environment, *namespaces, "bash", "-ec", ENTER, "enter", *places, *words]

    def succeeds(self, node: int, *words: str) -> bool:
        assert self.processes[node].poll() is None, f"node {node} has exited"
        return (
            subprocess.run(self.inside(node, *words), capture_output=True, timeout=TIMEOUT, check=False).returncode == 0
        )

    def run(self, node: int, *words: str) -> str:
        return subprocess.check_output(self.inside(node, *words), text=True, timeout=TIMEOUT)

    def start(self, node: int) -> None:
        """With a new address. Until then its name does not resolve, or resolves to the old one."""
        Deployment.last_address += 1
        self.addresses[node] = at = Deployment.last_address
        ip(f"netns add n{at}", f"link add v{at} up master pods type veth peer name eth0 netns n{at}")
        ip(f"-n n{at} address add 10.99.0.{at}/24 dev eth0", f"-n n{at} link set eth0 up", f"-n n{at} link set lo up")
        lines = [f"10.99.0.{address} {self.containers[each].host}\n" for each, address in self.addresses.items()]
        (self.folder / "hosts").write_text("".join(lines))
        self.processes[node] = subprocess.Popen(self.inside(node, *self.containers[node].command))
        eventually("the node to start", lambda: any((self.folder / str(node)).iterdir()))

    def await_ready(self) -> None:
        for node, container in self.containers.items():
            for probe in container.probes:
                eventually(" ".join(probe), partial(self.succeeds, node, *probe))

    def stop(self, node: int) -> None:
        process = self.processes.pop(node)
        os.kill(int(subprocess.check_output(["pgrep", "--parent", str(process.pid)])), signal.SIGTERM)
        assert process.wait(30) == 0
        ip(f"link delete v{self.addresses[node]}")


def start_sidecar(deployment: Deployment, sidecar: Container) -> None:
    """With a file that is made in a node's container, as docs/operating/containers.md says."""
    script = """cd /var/tmp; cat > password; chmod 600 password
        kintsugi user add shop --space default --can write --new-password-file password --dir /var/lib/kintsugi/node >&2
        kintsugi connect --proxy --user shop --password-file password --output shop.conf --dir /var/lib/kintsugi/node >&2
        cat shop.conf"""
    file = subprocess.check_output(deployment.inside(1, "sh", "-ec", script), input=b"shopping", timeout=TIMEOUT)
    deployment.add_secret("shop.conf", file)
    deployment.containers[PROXY] = sidecar
    deployment.start(PROXY)
    deployment.await_ready()


@contextmanager
def application(deployment: Deployment) -> Iterator[Callable[[str], str]]:
    """One connection to the sidecar, which is never opened again. Yields a function that returns a command's reply."""
    relay = 'exec 3<>/dev/tcp/127.0.0.1/6379; while read -r line; do echo "$line" >&3; read -rt 120 line <&3; echo "$line"; done'
    command = deployment.inside(PROXY, "bash", "-ec", relay)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def call(line: str) -> str:
            assert process.stdin and process.stdout
            print(line, file=process.stdin, flush=True)
            return str(process.stdout.readline().strip())

        assert call("AUTH shopping") == "+OK"
        yield call


def check(deployment: Deployment, sidecar: Container) -> None:
    redis = ["env", "REDISCLI_AUTH=check", "redis-cli", "-p", "7001"]
    psql = [
        "env",
        "PGPASSWORD=check",
        "/usr/lib/postgresql/15/bin/psql",
        "-h",
        "127.0.0.1",
        "-p",
        "7201",
        "my-postgres",
        "-c",
    ]
    directory = "--dir=/var/lib/kintsugi/node"
    for node in NODES:
        deployment.start(node)
    deployment.await_ready()
    for kind in ["database", "files", "postgres"]:
        deployment.run(1, "kintsugi", "space", "create", f"my-{kind}", "--kind", kind, directory)
    upload = f"""eval "$(kintsugi files env {directory})"; head -c 200000 /dev/zero | curl -fsS -XPUT --data-binary @- \
        --aws-sigv4 aws:amz:any:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H x-amz-content-sha256:UNSIGNED-PAYLOAD "$AWS_ENDPOINT_URL/my-files/object" """
    start_sidecar(deployment, sidecar)
    with application(deployment) as call:
        for node in NODES:
            deployment.stop(node)
            assert call("INCR orders") == f":{node}"
            deployment.start(node)
            deployment.await_ready()
            assert deployment.run(node, *redis, "incr", "restarts") == f"{node}\n"
            deployment.run(node, "bash", "-ec", upload)
            assert deployment.run(node, *psql, f"create table t{node} ()") == "CREATE TABLE\n"
    deployment.stop(PROXY)
    assert ":7801 " in deployment.run(1, "ss", "--listening", "--tcp", "--numeric")
    deployment.run(1, "kintsugi", "backup", "create", "/var/lib/kintsugi/backups", directory)
    deployment.run(1, "mktemp", "--directory", "--tmpdir=/var/tmp")
    for node in NODES:
        deployment.stop(node)


def main() -> None:
    assert os.getpid() == 1, "run `make containers`"
    os.umask(0o022)
    subprocess.run(["mount", "-t", "tmpfs", "run", "/run"], check=True)
    ip("link add pods up type bridge")
    for describe, sidecar in [(pod, pod_sidecar()), (service, service_sidecar())]:
        with tempfile.TemporaryDirectory() as folder:
            check(Deployment(Path(folder), [describe(node) for node in NODES]), sidecar)
    print("both manifests serve, and they and their sidecars survive a rolling restart with new addresses")


if __name__ == "__main__":
    main()
