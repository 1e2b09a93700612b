"""Judges a history of transactions that read lists and append to them, as Elle does (Kingsbury and Alvaro, VLDB 2020).

Each value is appended once, so a list tells in which order its writers came, and a read tells which of them it came after. With the
order of real time these make a graph; a history is strictly serializable where that has no cycle. `python3 appends.py` tries the judge."""

import collections
import dataclasses
import graphlib
import math


@dataclasses.dataclass(eq=False)
class Transaction:
    # ("read", key, values) and ("append", key, value), in their order.
    steps: list
    began: float = 0
    ended: float = math.inf
    # "committed", "undone", or "unknown": its client lost the connection.
    outcome: str = "unknown"

    def appends(self):
        return [(key, value) for kind, key, value in self.steps if kind == "append"]


def judge(history, final):
    """What is wrong, in sentences. `final`: each list at the end."""
    writer = {append: transaction for transaction in history for append in transaction.appends()}
    there = collections.Counter((key, value) for key, values in final.items() for value in values)
    problems = [f"{append} is there {count} times" for append, count in there.items() if count > 1]
    problems += [f"nobody appended {append}" for append in there if append not in writer]
    done = []
    for transaction in history:
        found = [append in there for append in transaction.appends()]
        if any(found) and not all(found):
            problems.append(f"half of {transaction} is there")
        elif any(found) and transaction.outcome == "undone":
            problems.append(f"{transaction} is there")
        elif found and not any(found):
            problems += [f"{transaction} is lost"] * (transaction.outcome == "committed")
        elif found or transaction.outcome == "committed":
            done.append(transaction)
    if problems:
        return problems

    order = graphlib.TopologicalSorter()

    def comes(first, then):
        if first is not then:
            order.add(then, first)

    for key, values in final.items():
        for earlier, later in zip(values, values[1:]):
            comes(writer[key, earlier], writer[key, later])
    for transaction in done:
        for key, seen in ((key, value) for kind, key, value in transaction.steps if kind == "read"):
            values = final.get(key, [])
            if seen != values[:len(seen)]:
                problems.append(f"{transaction} has read what never was: {key} became {values}")
                continue
            if seen:
                comes(writer[key, seen[-1]], transaction)
            if len(seen) < len(values):
                comes(transaction, writer[key, values[len(seen)]])
    # Real time: instants follow each other, and a transaction lies between two. Of one without an answer the end is open.
    instants = sorted({time for transaction in done for time in (transaction.began, transaction.ended)})
    for earlier, later in zip(instants, instants[1:]):
        comes(earlier, later)
    for transaction in done:
        comes(transaction.began, transaction)
        comes(transaction, transaction.ended)
    try:
        order.prepare()
    except graphlib.CycleError as cycle:
        problems.append(f"each comes before the next: {[step for step in cycle.args[1] if isinstance(step, Transaction)]}")
    return problems


def try_the_judge():
    def is_wrong(final, *history):
        return bool(judge([Transaction(*parts) for parts in history], final))

    one = ([("read", "y", []), ("append", "x", 1)], 0, 2, "committed")
    assert not is_wrong({"x": [1]}, one, ([("read", "x", [])], 1, 4, "committed"), ([("read", "x", [1])], 3, 5, "committed"))
    assert is_wrong({"x": [1]}, one, ([("read", "x", [])], 3, 4, "committed")), "a stale read"
    assert is_wrong({"x": [1], "y": [2]}, one, ([("read", "x", []), ("append", "y", 2)], 1, 3, "committed")), "write skew"
    assert is_wrong({}, one), "a lost write"
    assert is_wrong({"x": [1, 1]}, one), "done twice"
    assert is_wrong({}, ([("append", "x", 1)], 0, 2, "undone"), ([("read", "x", [1])], 1, 3, "committed")), "a dirty read"
    assert is_wrong({"x": [1]}, ([("append", "x", 1), ("append", "y", 2)], 0)), "half a transaction"


if __name__ == "__main__":
    try_the_judge()
