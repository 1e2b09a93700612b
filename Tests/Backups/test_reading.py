"""How much a backup of a bucket asks of the cluster."""

import random
import select
import socket
import threading
from contextlib import contextmanager, suppress

from restoring import Space

from harness.nodes import HOST
from harness.testing import PORT, Command, one_node

METER = PORT + 9
MIB = 1 << 20


class Meter:
    """Stands before the node, and counts what passes."""

    def __init__(self, listener):
        self.requests = 0
        self.reply_bytes = 0
        threading.Thread(target=self._accept, args=[listener], daemon=True).start()

    def _accept(self, listener):
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=[listener.accept()[0]], daemon=True).start()

    def _serve(self, client):
        with suppress(OSError), client, socket.create_connection((HOST, PORT + 1)) as node:
            while True:
                source = select.select([client, node], [], [])[0][0]
                data = source.recv(MIB)
                if not data:
                    return
                if source is client:
                    self.requests += 1
                    node.sendall(data)
                else:
                    self.reply_bytes += len(data)
                    client.sendall(data)


@contextmanager
def metered():
    with socket.create_server((HOST, METER)) as listener:
        yield Meter(listener), Command("--connect", f"{HOST}:{METER}")
        listener.shutdown(socket.SHUT_RDWR)


def back_up(target):
    with metered() as (meter, kintsugi):
        kintsugi("backup", "create", target)
    return meter


def restored(kintsugi, target):
    Space(kintsugi, "media").write({})
    kintsugi("backup", "restore", target, "--space", "media", "--replace")
    return Space(kintsugi, "media").read()


def test_a_backup_reads_only_the_large_files_that_have_changed(tmp_path):
    draw = random.Random(1).randbytes
    files = {"kept": draw(5 * MIB + 1), "also/kept": draw(3 * MIB), "replaced": draw(MIB), "small": draw(100)}
    with one_node(tmp_path / "k", PORT) as kintsugi:
        bucket = Space.create(kintsugi, "media", "files", files)
        assert back_up(tmp_path / "b").reply_bytes > 9 * MIB
        files["replaced"] = draw(MIB)
        bucket.s3.put_object(Bucket="media", Key="replaced", Body=files["replaced"])
        assert MIB < back_up(tmp_path / "b").reply_bytes < 2 * MIB
        assert back_up(tmp_path / "b").reply_bytes < MIB

        # The latest backup owns what it shares.
        for earlier in kintsugi("backup", "list", tmp_path / "b")["backups"][:-1]:
            kintsugi("backup", "remove", tmp_path / "b", "--id", earlier["id"])
        assert restored(kintsugi, tmp_path / "b") == files


def test_a_backup_reads_an_unchanged_file_again_if_its_earlier_copy_is_damaged(tmp_path):
    files = {"film": random.Random(2).randbytes(4 * MIB)}
    with one_node(tmp_path / "k", PORT) as kintsugi:
        Space.create(kintsugi, "media", "files", files)
        back_up(tmp_path / "b")
        pack = max((path for path in (tmp_path / "b").rglob("*") if path.is_file()), key=lambda p: p.stat().st_size)
        with pack.open("r+b") as file:
            file.seek(2 * MIB)
            file.write(bytes(100))
        assert back_up(tmp_path / "b").reply_bytes > 4 * MIB
        assert restored(kintsugi, tmp_path / "b") == files


def test_a_backup_reads_many_small_files_with_each_request(tmp_path):
    draw = random.Random(3).randbytes
    files = {f"note{number}": draw(number) for number in range(400)}
    # These fill a reply to its limit.
    files |= {f"page{number}": draw((64 << 10) - 1) for number in range(130)}
    with one_node(tmp_path / "k", PORT) as kintsugi:
        Space.create(kintsugi, "media", "files", files)
        assert back_up(tmp_path / "b").requests < len(files) / 4
        assert restored(kintsugi, tmp_path / "b") == files
