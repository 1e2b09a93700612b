"""Three hosts of tools/manual/hosts.sh, and an operator who follows docs/operating on them. Needs root."""

import contextlib
import json
import secrets
import shlex
import subprocess
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from harness.network import network_of
from harness.nodes import NODES, TIMEOUT, Failure, eventually
from harness.sickness import EXT4_GOING_FLAGS_NOLOGFLUSH, EXT4_IOC_SHUTDOWN

ROOT = Path(__file__).resolve().parents[2]
FLOATING_ADDRESS = "10.0.0.100"
DATA = "/var/lib/kintsugi"
BACKUPS = "/var/backups/kintsugi"
# The hosts share their process IDs. A host's own processes are those in its network, apart from the one that holds it open.
KILL_PROCESSES = """
    spared=" $$ $(cat /run/hosts/* | xargs) "
    for _ in 1 2 3; do
      for process in /proc/[0-9]*; do
        if [[ $process/ns/net -ef /proc/$$/ns/net && $spared != *" ${process#/proc/} "* ]]; then
          kill -KILL "${process#/proc/}" || true
        fi
      done
    done
"""
SWITCH_PORT = "nsenter --target 1 --net ip link set $(hostname)"
DISK_BYTES = 4 << 30
# The file system drops what was not synced. It can be mounted anew only after the killed processes have let go of it.
LOSE_UNSYNCED_WRITES = f"""
    /usr/bin/python3 -c 'import fcntl, os, struct
fcntl.ioctl(os.open("{DATA}", os.O_RDONLY), {EXT4_IOC_SHUTDOWN}, struct.pack("I", {EXT4_GOING_FLAGS_NOLOGFLUSH}))'
    device=$(findmnt --noheadings --output source {DATA})
    until umount {DATA}; do sleep 0.05; done
    while [ -e "/proc/fs/ext4/$(basename "$device")" ]; do sleep 0.05; done
    mount "$device" {DATA}
"""


def address(node: int) -> str:
    return f"10.0.0.{node}"


class Site:
    """Commands for the whole cluster run on the first host."""

    def __init__(self, folder: Path, has_floating_address: bool) -> None:
        self.folder = folder
        self.has_floating_address = has_floating_address
        self.authority = folder / "ca.pem"

    def attempt(self, node: int, script: str, given: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        command = [str(self.folder / "ssh"), address(node), f"set -eo pipefail\n{script}"]
        return subprocess.run(command, input=given, capture_output=True, timeout=5 * TIMEOUT, check=False)

    def run(self, node: int, script: str, given: bytes = b"") -> str:
        done = self.attempt(node, script, given)
        if done.returncode != 0:
            raise Failure(f"`{script}` failed on host {node}: {(done.stdout + done.stderr).decode()}")
        return done.stdout.decode()

    def kintsugi(self, *words: object) -> str:
        return self.run(NODES[0], shlex.join(["kintsugi", *map(str, words)]))

    def ask(self, *words: object) -> Any:
        return json.loads(self.kintsugi(*words, "--json"))

    def install_binary(self, node: int, binary: Path) -> None:
        """It takes precedence over the package's binary when the node next starts."""
        self.run(node, "install -m 755 /dev/stdin /usr/local/bin/kintsugi", binary.read_bytes())

    def remove_binary(self, node: int) -> None:
        self.run(node, "rm /usr/local/bin/kintsugi")

    def start_cluster(self) -> None:
        floating = ["--address", FLOATING_ADDRESS] if self.has_floating_address else []
        seed = self.kintsugi("init", "--tls", *floating, "--peers", ",".join(map(address, NODES)))
        for node in NODES:
            self.run(node, "cat > cluster.seed; kintsugi setup --seed cluster.seed", seed.encode())
        self.await_health()
        self.authority.write_text(self.kintsugi("ca"))

    def add_user(self, user: str, spaces: Mapping[str, str]) -> None:
        """Creates the spaces, which are given by kind, and a user who may write to them."""
        rights = []
        for kind, space in spaces.items():
            if space != "default":
                self.kintsugi("space", "create", space, "--kind", kind)
            rights += ["--space", space]
        self.run(NODES[0], f"umask 077; cat > {user}.password", secrets.token_hex(20).encode())
        self.kintsugi("user", "add", user, *rights, "--can", "write", "--new-password-file", f"{user}.password")

    def holders(self) -> list[int]:
        """The hosts that have the floating address."""
        return [node for node in NODES if self.run(node, f"ip address show dev eth0 to {FLOATING_ADDRESS}")]

    def await_health(self) -> None:
        for node in NODES:
            eventually(f"host {node} to say Healthy", partial(self._is_healthy, node))
        if self.has_floating_address:
            eventually("one holder of the address", lambda: len(self.holders()) == 1)

    def _is_healthy(self, node: int) -> bool:
        return self.attempt(node, "kintsugi status").stdout.startswith(b"Healthy")

    def leaders(self) -> dict[str, int | None]:
        return {space["name"]: space["leader"] for space in self.ask("space", "list")["spaces"]}

    def power_off(self, node: int) -> None:
        """The link goes first, so that no client hears of it."""
        self.run(node, f"{SWITCH_PORT} down\n{KILL_PROCESSES}\n{LOSE_UNSYNCED_WRITES}")

    def reconnect(self, node: int) -> None:
        """Gives a host the network that it has after a boot."""
        self.run(node, f"ss --kill --tcp state connected; ip address flush to {FLOATING_ADDRESS}; {SWITCH_PORT} up")

    def keep_logs(self) -> None:
        for node in NODES:
            logs = self.attempt(node, f"tail -n +1 /var/log/kintsugi*.log {DATA}/postgres/*/postgres.log").stdout
            with (self.folder / f"host{node}.log").open("ab") as file:
                file.write(logs)


@contextlib.contextmanager
def _formatted_device(image: Path) -> Iterator[str]:
    """The device stays attached for as long as it is open or mounted, so it is freed however the run ends."""
    with image.open("w") as file:
        file.truncate(DISK_BYTES)
    subprocess.run(["mkfs.ext4", "-q", image], check=True)
    device = subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip()
    image.unlink()
    with Path(device).open("rb"):
        subprocess.run(["losetup", "--detach", device], check=True)
        yield device


@contextlib.contextmanager
def fresh_site(folder: Path, package: Path, has_floating_address: bool) -> Iterator[Site]:
    """The hosts have the package, but no cluster yet. Meanwhile this thread and its children are on their network."""
    command = [ROOT / "tools/manual/hosts.sh", folder, package]
    with contextlib.ExitStack() as stack:
        # In a session of their own, they outlive Ctrl-C until their logs are kept.
        hosts = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True))
        stack.callback(hosts.terminate)
        if not hosts.stdout or not hosts.stdout.readline().startswith(b"ready"):
            raise Failure("could not make the hosts")
        stack.enter_context(network_of(folder / "network"))
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        site = Site(folder, has_floating_address)
        stack.callback(site.keep_logs)
        for node in NODES:
            site.run(node, "adduser --quiet --system --group --uid 791 --no-create-home kintsugi")
            device = stack.enter_context(_formatted_device(folder / f"disk{node}.img"))
            site.run(node, f"mkdir -p {DATA}; mount {device} {DATA}; chown kintsugi: {DATA}; chmod 700 {DATA}")
            site.run(node, "dpkg --install --no-triggers kintsugi_*.deb")
        yield site
