"""Drawn programs that use one file on two mounts at once. Each function returns what has gone wrong, if anything."""

import contextlib
import fcntl
import mmap
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

from harness.nodes import eventually

PAGE = 4096
# Earlier kernels pass appended bytes through their cache.
KEEPS_OFFSETS = tuple(map(int, os.uname().release.split(".")[:2])) >= (6, 6)


def together(chance, program, paths):
    """Runs the program once for each path, with its number and a generator of its own."""
    generators = [random.Random(chance.random()) for _ in paths]
    with ThreadPoolExecutor(len(paths)) as pool:
        return list(pool.map(program, range(len(paths)), paths, generators))


def count_under_a_lock(chance, paths):
    """Programs increment a counter by ordinary writes and through mappings."""
    paths[0].write_bytes(bytes(PAGE))
    lock = chance.choice([fcntl.flock, lock_open_file])

    def program(_, path, own):
        turns = own.randrange(1, 5)
        with path.open("r+b", buffering=0) as file, mmap.mmap(file.fileno(), 0) as mapping:
            for _ in range(turns):
                lock(file, fcntl.LOCK_EX)
                if own.random() < 0.5:
                    mapping[0] += 1
                    mapping.flush()
                else:
                    os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, 0)[0] + 1]), 0)
                lock(file, fcntl.LOCK_UN)
        return turns

    turns = sum(together(chance, program, [*paths, chance.choice(paths)]))
    counter = paths[1].read_bytes()[0]
    return None if counter == turns else f"{turns} increments under a lock gave {counter}"


def lock_open_file(file, operation):
    """A lock of `fcntl` that belongs to the descriptor, since all programs here are threads of one process."""
    kind = fcntl.F_UNLCK if operation == fcntl.LOCK_UN else fcntl.F_WRLCK
    fcntl.fcntl(file, fcntl.F_OFD_SETLKW, kind.to_bytes(2, "little") + bytes(30))


def map_without_a_lock(chance, paths):
    """Each machine writes to a page of its own, and syncs now and then."""
    paths[0].write_bytes(bytes(2 * PAGE))

    def program(number, path, own):
        last = own.randrange(1, 4)
        with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
            for value in range(1, last + 1):
                mapping[number * PAGE] = value
                time.sleep(own.random() / 100)
                if own.random() < 0.5:
                    mapping.flush()
        return last

    written = together(chance, program, paths)
    stored = list(paths[0].read_bytes()[::PAGE])
    return None if stored == written else f"mappings have written {written}, and the file has {stored}"


def map_one_page(chance, paths):
    """Each machine writes to its own byte of one page. One of them may get an error, but what was synced stays."""
    paths[0].write_bytes(bytes(PAGE))

    def program(number, path, own):
        synced = 0
        with contextlib.suppress(OSError), path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
            for value in range(1, own.randrange(2, 5)):
                mapping[number] = value
                time.sleep(own.random() / 100)
                mapping.flush()
                synced = value
        return synced

    synced = together(chance, program, paths)
    stored = list(paths[0].read_bytes()[:2])
    if any(synced) and all(byte >= value for byte, value in zip(stored, synced, strict=True)):
        return None
    return f"mappings of one page have synced {synced}, and the file has {stored}"


def follow_a_log(chance, paths):
    """Both machines append, and a reader on one of them never goes back."""
    paths[0].touch()
    followed = bytearray()

    def append(number, path, own):
        with path.open("ab", buffering=0) as log:
            for line in range(own.randrange(5, 15)):
                log.write(b"%d %d %s\n" % (number, line, b"x" * own.randrange(900)))
                if own.random() < 0.3:
                    os.fsync(log)
                time.sleep(own.random() / 200)

    with chance.choice(paths).open("rb", buffering=0) as reader, ThreadPoolExecutor(1) as pool:

        def catch_up():
            followed.extend(reader.read())
            return len(followed)

        writers = pool.submit(together, chance, append, paths)
        while not writers.done():
            catch_up()
            time.sleep(0.002)
        writers.result()
        stored = paths[0].read_bytes()
        eventually("the end of the log", lambda: catch_up() >= len(stored))
    if followed == stored or not KEEPS_OFFSETS:
        return None
    offset = len(os.path.commonprefix([bytes(followed), stored]))
    return f"a follower has read {bytes(followed[offset:][:20])} at {offset}, where the log has {stored[offset:][:20]}"


def findings(seed, folders):
    chance = random.Random(seed)
    programs = (count_under_a_lock, map_without_a_lock, map_one_page, follow_a_log)
    outcomes = (program(chance, [folder / program.__name__ for folder in folders]) for program in programs)
    return [outcome for outcome in outcomes if outcome]
