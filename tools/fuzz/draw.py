"""Random sizes, numbers and contents."""

import random
from collections.abc import Iterator
from contextlib import contextmanager

KIB, MIB = 1 << 10, 1 << 20
# The other requests are small, so that they meet the same keys and members.
WIDE_SHARE = 0.5
SMALL = 8
# What an item of a list is taken to cost. A request with 128 MiB of room has up to two million.
ITEM_BYTES = 64
EDGES = (2**7, 2**8, 2**15, 2**16, 2**31, 2**31, 2**32, 2**53, 2**62, 2**63 // 1000, 2**63, 2**63, 2**63, 2**64)


class Draw(random.Random):
    """In a wide request, sizes and numbers are even over the orders of magnitude, and often next to a limit."""

    def __init__(self, largest: int) -> None:
        super().__init__(0)
        self._largest = self._room = largest
        self._is_wide = False
        self.is_drawing = False

    def begin_request(self) -> None:
        self._is_wide = self.chance(WIDE_SHARE)
        self._room = self._largest

    def chance(self, share: float = 0.5) -> bool:
        return self.random() < share

    def up_to(self, limit: int) -> int:
        """From 0 to just past the limit."""
        if not self._is_wide:
            return self.randint(0, min(limit, SMALL))
        if self.chance(0.05):
            # Some limits include a request's other words.
            return max(0, limit + self.choice((-self.randrange(128), -1, 0, 1)))
        return int((limit + 2) ** self.random()) - 1

    def size(self, limit: int) -> int:
        """A number of bytes, which come out of the request's room."""
        size = self.up_to(min(limit, self._room))
        self._room = max(SMALL, self._room - size)
        return size

    @contextmanager
    def items(self, limit: int) -> Iterator[int]:
        """The length of a list. The items of a long one are small."""
        was_wide = self._is_wide
        if was_wide and self.chance(0.3):
            count = max(1, self.up_to(min(limit, self._room // ITEM_BYTES)))
        else:
            count = self.randint(1, min(3, limit))
        self._room = max(SMALL, self._room - count * ITEM_BYTES)
        self._is_wide = was_wide and count <= SMALL
        yield count
        self._is_wide = was_wide

    def natural(self, bits: int = 63) -> int:
        if self._is_wide and self.chance(0.6):
            return min(self.choice(EDGES), 1 << bits) + self.choice((-2, -1, -1, -1, 0))
        return self.up_to((1 << bits) - 1)

    def integer(self, bits: int = 63) -> int:
        return ~self.natural(bits) if self.chance(0.4) else self.natural(bits)

    def real(self) -> str:
        if self._is_wide and self.chance():
            power = self.choice((1, 1, -1)) * self.up_to(307)
            edge = self.choice(("1.7976931348623157e308", "5e-324", "-0.0"))
            return edge if self.chance(0.2) else f"{self.uniform(-10, 10)}e{power}"
        return f"{self.integer()}{self.choice(('', '.5'))}"

    def blob(self, limit: int) -> bytes:
        size = self.size(limit)
        return self.randbytes(size) if self.chance() else self.choice((b"\0", b"\xff", b"1", b"a")) * size

    def text(self, limit: int, alphabet: str = "aab Z1éß\u0301語😀") -> str:
        """Its size in UTF-8 is what is drawn."""
        size = self.size(limit)
        unit = "".join(self.choices(alphabet, k=min(size + 1, 61))).encode()
        return (unit * (size // len(unit) + 1))[:size].decode(errors="ignore")

    def letters(self, limit: int) -> str:
        return self.text(limit, "abc") or "a"
