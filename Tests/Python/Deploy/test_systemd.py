"""The package under a real systemd: the units of the node and the proxy, the floating address, and a backup share whose server is down."""

import os
import re
import shutil

import pytest
from guest import boot

from harness.nodes import eventually
from harness.testing import ROOT

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="the guest's files must be root's")]

ADDRESS = "10.0.0.100"
SHARE = "/var/backups/kintsugi"
HOLDS = f"ip address show dev eth0 to {ADDRESS} | grep inet"
SERVES = "kintsugi status | grep -w default"
NETWORK = """
    ip netns add client
    ip link add eth0 up type veth peer name eth0 netns client
    ip address add 10.0.0.1/24 dev eth0
    ip -n client address add 10.0.0.9/24 dev eth0
    ip -n client link set eth0 up
"""
EXPORT = """
    mkdir /export
    mount -t tmpfs export /export
    install -d -o kintsugi /export/kintsugi
    echo '/export 127.0.0.1(rw,fsid=0,no_root_squash,no_subtree_check)' > /etc/exports
    printf '[nfsd]\\ngrace-time=10\\nlease-time=10\\n' > /etc/nfs.conf
"""


@pytest.fixture(scope="module")
def guest(release, tmp_path_factory):
    mailbox = tmp_path_factory.mktemp("guest")
    shutil.copy(*release.glob("*.deb"), mailbox)
    with boot(mailbox) as guest:
        guest.succeed("adduser --quiet --system --group --uid 791 --home /var/lib/kintsugi --no-create-home kintsugi")
        guest.succeed(f"dpkg --install --no-triggers kintsugi_*.deb\n{NETWORK}{EXPORT}")
        guest.succeed(f"kintsugi init --address {ADDRESS} --peers 10.0.0.1 --out seed; kintsugi setup --seed seed")
        guest.wait_for(SERVES)
        yield guest


def of_unit(guest, name, unit="kintsugi"):
    return guest.succeed(f"systemctl show --value --property {name} {unit}")


def test_the_node_is_confined_and_is_restarted_after_a_crash(guest):
    guest.wait_for("systemctl is-active kintsugi")
    node = of_unit(guest, "MainPID")
    status = dict(line.split(":", 1) for line in guest.succeed(f"cat /proc/{node}/status").splitlines())
    assert status["Uid"].split() == [guest.succeed("id -u kintsugi")] * 4
    assert [int(status[name], 16) for name in ["CapEff", "CapBnd", "NoNewPrivs", "Seccomp"]] == [0, 0, 1, 2]
    for path in ["/usr/bin/intruder", "/etc/kintsugi/node.yaml"]:
        assert "Read-only" in guest.run(f"nsenter --target {node} --mount touch {path}").stderr
    guest.succeed("test -s /etc/kintsugi/served-*; kintsugi space create before-the-crash")

    guest.succeed(f"kill -KILL {node}")
    guest.wait_for("kintsugi space list | grep before-the-crash")
    assert of_unit(guest, "NRestarts") == "1"
    guest.succeed("systemctl stop kintsugi")
    assert of_unit(guest, "Result") == "success"
    guest.succeed("systemctl start kintsugi")


def test_the_proxy_is_confined_and_reloads_its_file(guest):
    unit = "kintsugi-proxy@shop"

    def give_password(password):
        guest.succeed(f"""
            (umask 077; echo {password} > /root/password)
            kintsugi user add {password} --space default --can write --new-password-file /root/password
            kintsugi connect --proxy --user {password} --password-file /root/password --output /root/shop.conf
            install -o kintsugi-proxy -m 600 /root/shop.conf /etc/kintsugi-proxy
        """)

    guest.wait_for(SERVES)
    give_password("first")
    guest.succeed(f"systemctl enable --now {unit}")
    guest.wait_for("REDISCLI_AUTH=first redis-cli set through proxy | grep OK")
    proxy = of_unit(guest, "MainPID", unit)
    status = dict(line.split(":", 1) for line in guest.succeed(f"cat /proc/{proxy}/status").splitlines())
    assert status["Uid"].split() == [guest.succeed("id -u kintsugi-proxy")] * 4
    assert [int(status[name], 16) for name in ["CapEff", "CapBnd", "NoNewPrivs", "Seccomp"]] == [0, 0, 1, 2]
    assert "denied" in guest.run("runuser -u kintsugi-proxy cat /etc/kintsugi/cluster.seed").stderr
    guest.wait_for("grep 10.0.0.1:7001 /var/lib/kintsugi-proxy/shop/state")

    give_password("second")
    guest.succeed(f"systemctl reload {unit}")
    guest.wait_for("REDISCLI_AUTH=second redis-cli get through | grep proxy")
    assert of_unit(guest, "MainPID", unit) == proxy
    guest.succeed(f"systemctl stop {unit}")
    assert of_unit(guest, "Result", unit) == "success"

    guest.succeed(f"chmod 644 /etc/kintsugi-proxy/shop.conf; systemctl start {unit} || true")
    guest.wait_for(f"systemctl is-failed {unit}")
    assert (of_unit(guest, "ExecMainStatus", unit), of_unit(guest, "NRestarts", unit)) == ("78", "0")


def test_the_address_follows_the_node(guest):
    guest.wait_for(HOLDS)
    guest.succeed("systemctl stop kintsugi")
    guest.wait_for(f"! {HOLDS}")
    guest.succeed("systemctl start kintsugi")
    guest.wait_for(HOLDS)


def test_a_waiting_client_is_tickled(guest):
    """This kernel cannot kill a socket, so the connection outlives the move, and counts the segments that arrive."""

    def segments():
        listed = guest.succeed(f"ip netns exec client ss --tcp --info dst {ADDRESS}")
        return int(re.search(r"\bsegs_in:(\d+)", listed)[1])

    guest.wait_for(HOLDS)
    subscribe = f"REDISCLI_AUTH=$(cat /etc/kintsugi/password) redis-cli -h {ADDRESS} -p 7001 subscribe news"
    guest.succeed(f"ip netns exec client sh -c '{subscribe}' > heard 2>&1 &")
    guest.wait_for("grep news heard && sleep 1")
    guest.succeed(f"systemctl stop kintsugi-address; ! {HOLDS}")
    before = segments()
    guest.succeed("systemctl start kintsugi-address")
    eventually("two rounds", lambda: segments() >= before + 8)


@pytest.mark.parametrize(
    ("share", "mount_point", "options"),
    [
        pytest.param("/kintsugi", SHARE, "defaults", id="mounted"),
        pytest.param("/", "/var/backups", "defaults", id="above"),
        pytest.param("/kintsugi", SHARE, "x-systemd.automount", id="on-demand"),
    ],
)
def test_the_node_starts_while_the_backups_share_is_down(guest, request, share, mount_point, options):
    unit = guest.succeed(f"systemd-escape --path {mount_point}")
    is_on_demand = "automount" in options
    # Without a cache of attributes, the share hangs at once, and not only after a minute.
    guest.succeed(f"""
        echo '127.0.0.1:{share} {mount_point} nfs4 actimeo=0,timeo=20,{options}' > /etc/fstab
        systemctl daemon-reload
        systemctl start nfs-server {unit}.{"automount" if is_on_demand else "mount"}
        [ -e key ] || (umask 077; openssl rand -hex 32 > key)
        kintsugi backup schedule {SHARE} --every 1h --key-file key
    """)
    guest.wait_for(f"kintsugi backup verify {SHARE} --key-file key")
    try:
        guest.succeed(f"{f'umount {mount_point}' if is_on_demand else ''}\nsystemctl stop nfs-server")
        assert guest.run(f"timeout --signal KILL 2 ls {SHARE}").returncode == 128 + 9
        guest.succeed("timeout 90 systemctl restart kintsugi")
        guest.wait_for(HOLDS)
        guest.succeed(f"kintsugi space create {request.node.callspec.id}")
    finally:
        guest.succeed("systemctl start nfs-server")
        guest.wait_for(f"ls {SHARE} && kintsugi backup unschedule")
        guest.succeed(f"umount --lazy {mount_point}; systemctl stop {unit}.automount || true; rm -rf /export/*/*")


def test_the_runbook_sets_up_a_share(guest):
    """The guest is both the server and the host. It has the packages already. Its own root cannot be exported, so
    the NFS server gets another, with the same /srv."""
    runbook = (ROOT / "docs/operating/backup.md").read_text().split("### Set up a share")[1]
    server, host = re.findall(r"```sh\n(.*?)```", runbook, re.DOTALL)[:2]
    guest.succeed(f"""
        systemctl stop nfs-server
        : > /etc/fstab; : > /etc/exports; rm -rf {SHARE}
        mkdir /export/srv
        mount --bind /export/srv /srv
        printf '[exports]\\nrootdir=/export\\n' >> /etc/nfs.conf
        ip address add 10.0.0.9/32 dev lo
    """)
    installed = "apt() { dpkg --status $2 > /dev/null; }\n"
    # Its installation starts the server.
    guest.succeed(f"systemctl start nfs-server\n{installed}{server}{host}")
    guest.succeed(f"""
        (umask 077; openssl rand -hex 32 > /root/backup.key)
        kintsugi backup schedule {SHARE} --every 1h --key-file /root/backup.key
    """)
    guest.wait_for(f"kintsugi backup verify {SHARE} --key-file /root/backup.key")
    assert guest.succeed("ls /srv/kintsugi")
    assert "not permitted" in guest.run(f"chown kintsugi {SHARE}").stderr
    # As after a boot, when the command itself has to make systemd mount the share.
    guest.succeed(f"umount --lazy {SHARE}; kintsugi backup verify {SHARE} --key-file /root/backup.key")
    guest.wait_for("(kintsugi doctor || true) | grep '^ok  *backups'")
