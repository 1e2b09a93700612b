"""What docs/files.md promises, as a search for an order in which a history's calls can have taken effect.

As on a local file system, a call by path takes two steps: it finds the file, and then acts on it. Both lie between the
call's beginning and its end. A mount's kernel keeps a name until its own rename or unlink has returned, so a call there
that begins earlier can still find that file, unless another client has given the name to a new one.
"""

from dataclasses import dataclass

READS = ["read", "copy_file_range", "sendfile", "mmap"]
# These may go by a name that is a second old. They must only not fail.
LOOSE = ["stat", "chmod", "utime"]
LINE_BYTES = 600


@dataclass(eq=False)
class Call:
    # A mount's number, or "s3".
    place: object
    kind: str
    name: str
    other: str = ""
    line: bytes = b""
    began: float = 0
    ended: float = 0
    # None, contents, or the name of an error.
    result: object = None

    def overlaps(self, other):
        return self.began < other.ended and other.began < self.ended

    def __str__(self):
        result = [line[:4] for line in lines(self.result)] if isinstance(self.result, bytes) else self.result
        words = [self.place, self.kind, self.name, self.other, self.line[:4].decode()]
        return f"{self.began:.4f} to {self.ended:.4f}: {' '.join(map(str, words))} -> {result}"


def lines(contents):
    return [contents[at : at + LINE_BYTES] for at in range(0, len(contents), LINE_BYTES)]


def may_read(call, contents, history):
    """All that the file held at the open, and perhaps lines that were being appended."""
    if not isinstance(call.result, bytes):
        return False
    rivals = [other for other in history if other.overlaps(call)]
    if any(other.kind == "truncate" for other in rivals):
        return True
    appended = {other.line for other in rivals if other.kind == "append"}
    return call.result.startswith(contents) and set(lines(call.result[len(contents) :])) <= appended


def first_step(call, names, files, history):
    """Changes the state. Returns whether the result fits, and the file for the second step if there is one."""
    file = names.get(call.name)
    if call.kind in LOOSE:
        return call.result in (None, "ENOENT"), None
    if call.kind == "put" or (call.kind == "append" and file is None):
        file = names[call.name] = call.line
        files[file] = call.line if call.kind == "put" else b""
    if call.kind == "link" and call.result == "EEXIST":
        return call.other in names, None
    if file is None:
        return call.result == (None if call.kind == "delete" else "ENOENT"), None
    if call.kind in ("append", "truncate", "link"):
        return True, file
    if call.kind in READS:
        return may_read(call, files[file], history), None
    if call.kind in ("unlink", "delete"):
        del names[call.name]
    if call.kind == "rename" and names.get(call.other) != file:
        names[call.other] = names.pop(call.name)
    return call.result == (files[file] if call.kind == "get" else None), None


def second_step(call, file, names, files):
    if call.kind != "link":
        files[file] = files[file] + call.line if call.kind == "append" else b""
        return call.result is None
    errors = ["EEXIST"] * (call.other in names) + ["ENOENT"] * (file not in names.values())
    if not errors:
        names[call.other] = file
    return call.result in (errors or [None])


def lingering(call, before, after, waiting, earlier):
    """After a step of `call`: waiting calls, each with a file that it can find although that has lost the name."""
    pairs = set()
    for other, found in waiting:
        if found or other.kind not in ["append", "truncate", "link", *READS]:
            continue
        old, new = before.get(other.name), after.get(other.name)
        # The kernel fails a link to a file that it has unlinked, without a request.
        if call.place == other.place or new in (old, None) or (other.kind, other.result) == ("link", "ENOENT"):
            pairs |= {pair for pair in earlier if pair[0] is other}
        if call.place == other.place and old not in (new, None) and other.began < call.ended:
            pairs.add((other, old))
    return frozenset(pairs)


def unexplained(history):
    """The call at which the longest order ends; None if an order explains them all."""
    start = (frozenset((call, None) for call in history), frozenset(), frozenset(), frozenset())
    stack, seen, furthest = [start], {start}, min(history, key=lambda call: call.ended)
    while stack:
        waiting, old_names, old_files, old_pairs = stack.pop()
        if not waiting:
            return None
        due = min((call for call, _ in waiting), key=lambda call: call.ended)
        furthest = max(furthest, due, key=lambda call: call.ended)
        steps = [(call, None, lost) for call, lost in old_pairs] + [(call, file, None) for call, file in waiting]
        ready = [step for step in steps if step[0].began <= due.ended]
        for call, file, lost in sorted(ready, key=lambda step: -step[0].ended):
            names, files = dict(old_names), dict(old_files)
            if lost:
                fits, found = first_step(call, names | {call.name: lost}, files, history)
            elif file is None:
                fits, found = first_step(call, names, files, history)
            else:
                fits, found = second_step(call, file, names, files), None
            rest = waiting - {(call, file)} | ({(call, found)} if found else set())
            pairs = lingering(call, dict(old_names), names, rest, old_pairs)
            live = {*names.values(), *(file for _, file in rest | pairs if file)}
            state = (rest, frozenset(names.items()), frozenset((file, files[file]) for file in live), pairs)
            if fits and state not in seen:
                seen.add(state)
                stack.append(state)
    return furthest
