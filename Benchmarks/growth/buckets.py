"""A bucket of a few large files, or of many small ones."""

from functools import partial

from growth.subject import SPACE, Subject, contents, persist
from growth.uploads import Uploader
from harness.nodes import Cluster
from harness.spaces import Bucket

BLOCK_BYTES = 50_000
FILLER = contents(0, BLOCK_BYTES)


def item_key(item: int) -> str:
    """Each folder has a thousand files."""
    return f"items/{item // 1000}/{item}"


class Files(Subject):
    kind = "files"
    unit = "files"

    def __init__(self, cluster: Cluster, count: int) -> None:
        super().__init__(cluster, count)
        self._bucket = Bucket(cluster, SPACE)

    def _put(self, node: int, key: str, body: bytes) -> None:
        self._bucket.client(node).put_object(Bucket=SPACE, Key=key, Body=body)

    def _get(self, node: int, key: str, **options: str) -> bytes | None:
        client = self._bucket.client(node)
        try:
            reply = client.get_object(Bucket=SPACE, Key=key, **options)
        except client.exceptions.NoSuchKey:
            return None
        return bytes(reply["Body"].read())

    def _put_note(self, node: int, note: int, value: bytes) -> None:
        self._put(node, f"notes/{note}", value)

    def _get_note(self, node: int, note: int) -> bytes | None:
        return self._get(node, f"notes/{note}")


class LargeFiles(Files):
    item_bytes = 50_000_000
    full_count = 100
    # This is large enough to become a chunk. `SmallFiles` measures the writes that go through the log.
    small_write_bytes = 128_000
    _blocks = item_bytes // BLOCK_BYTES

    @staticmethod
    def _block(item: int, block: int) -> bytes:
        """Each block begins with its own position, so no two chunks are equal."""
        label = b"%d/%d " % (item, block)
        return label + FILLER[len(label) :]

    def fill(self, node: int) -> None:
        for item in range(self.count):
            body = b"".join(self._block(item, block) for block in range(self._blocks))
            persist(partial(self._put, node, item_key(item), body))

    def _is_intact(self, node: int, item: int) -> bool:
        """Reads one block, so that a step's time is not that of a download."""
        block = item * self._blocks // self.count
        first = block * BLOCK_BYTES
        found = self._get(node, item_key(item), Range=f"bytes={first}-{first + BLOCK_BYTES - 1}")
        return found == self._block(item, block)


class SmallFiles(Files):
    item_bytes = 1000
    full_count = 500_000

    def fill(self, node: int) -> None:
        with Uploader(self.cluster, node) as uploader:
            uploader.put_all((item_key(item), contents(item, self.item_bytes)) for item in range(self.count))

    def _is_intact(self, node: int, item: int) -> bool:
        return self._get(node, item_key(item)) == contents(item, self.item_bytes)
