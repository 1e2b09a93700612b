"""Clusters on loopback that have certificates."""

import socket
import ssl
import subprocess

from harness.nodes import ENVIRONMENT, HOST, NODES, TIMEOUT, Cluster
from harness.testing import BINARY, PASSWORD, PORT


def attempt(*words):
    """Runs `kintsugi`, which may fail."""
    command = [BINARY, *map(str, words)]
    return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)


def output(*words):
    done = attempt(*words)
    assert done.returncode == 0, done.stderr
    return done.stdout


class OwnCluster(Cluster):
    """Its commands run as on a node's machine, with `--dir`."""

    def __init__(self, folder, *init, nodes=NODES, flags=()):
        super().__init__(BINARY, folder, PORT, flags)
        self.require_password(PASSWORD)
        peers = ",".join(self.address(node, "peer") for node in nodes)
        output("init", *init, "--peers", peers, "--out", folder / "cluster.seed")

    def _target(self):
        return ["--dir", str(self.data(self.running[0]))]

    def authority(self):
        return self.ask("ca")["certificate"]


def certificate(port, authority, host=HOST):
    """What a strict client sees that trusts only this authority; None if it does not get in."""
    context = ssl.create_default_context(cadata=authority)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.set_alpn_protocols(["postgresql", "http/1.1"])
    try:
        with (
            socket.create_connection((HOST, port), TIMEOUT) as plain,
            context.wrap_socket(plain, server_hostname=host) as secure,
        ):
            return secure.getpeercert()
    except OSError:
        return None
