#!/usr/bin/env python3
"""Draws sessions that change their tables' definitions between reads and writes, in and out of transactions, and runs them on a
PostgreSQL and on Kintsugi. Where both answer and the rows differ, it prints the fewest steps that still show it.

    Benchmarks/sqlsessions.py --postgres "host=/tmp/pg dbname=a" --kintsugi "host=127.0.0.1 port=7201 dbname=a" --seconds 300

Both databases are to be ones that nobody needs. Give --kintsugi once for each node to spread the sessions over them. Needs psycopg 3.
An episode also ends where only one of the two refuses a step; that is counted, and printed with --all. Exit code 1: rows differed.
"""

import argparse
import collections
import random
import re
import sys
import time

from psycopg import pq

SESSIONS = 3
# `values`: nil for the simple protocol, else a statement that is prepared once a session. `rows`: what COPY sends.
Step = collections.namedtuple("Step", "session text values rows", defaults=(None, None))
Answer = collections.namedtuple("Answer", "error rows message")
Finding = collections.namedtuple("Finding", "kind steps theirs ours")
LOOK = [Step(SESSIONS, f"select * from {name}") for name in ("t", "u", "s.t", "v")]
NOT_A_WRITE = re.compile(r"select|set |reset|prepare|begin|commit|rollback|savepoint|release")
# PostgreSQL waited for a lock, or is stricter than SQLite's types let us be: the step is left out.
LEFT_OUT = {"55P03", "42804", "55006", "0A000", "42P16", "42883", "42846"}


class Episode:
    """Few names, types and values, so that steps meet each other; and few features at a time, so that they go deep."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.features = {name for name in "temp schema view enum key zone index".split() if self.random.random() < 0.35}
        self.types = ["int", "bigint"] if "key" in self.features else self.pick(
            ["int", "bigint", "smallint", "text", "varchar(3)", "numeric", "numeric(5,1)", "float8"],
            ["int", "bigint", "numeric", "numeric(5,1)", "numeric(8,3)"])
        self.types = self.types + self.given("enum", "e", "e", "e")

    def pick(self, *choices): return self.random.choice(choices)
    def given(self, feature, *choices): return list(choices) if feature in self.features else []
    def table(self): return self.pick("t", "t", "t", "u", *self.given("schema", "s.t"))
    def value(self): return self.pick("1", "2", "3", "7", "12", "null", "'5'", "1.26", "2.5")

    def column(self, name):
        reference = " references u(a)" + self.pick("", " on delete cascade", " on update cascade on delete set null", " deferrable initially deferred")
        rule = self.pick(*[""] * 6, " default '1'", " not null default '7'", " unique", f" check ({name}::text <> '3')", *self.given("key", reference) * 3)
        return f"{name} {self.pick(*self.types)}{rule}"

    def create(self, name, is_temporary=False):
        columns = [self.column(column) for column in self.random.sample("abc", self.pick(2, 3, 3))] + self.given("zone", "z timestamptz")
        end = self.pick("", "", " on commit drop", " on commit delete rows") if is_temporary else ""
        return f"create {'temp ' * is_temporary}table {name} ({', '.join(columns)}){end}"

    def alteration(self):
        a, b = self.random.sample("abc", 2)
        kind = self.pick(*self.types)
        return self.pick(
            f"add {self.column(a)}", f"drop {a}", f"drop {a} cascade", f"alter {a} type {kind}", f"alter {a} type {kind} using {b}::text::{kind}",
            f"alter {a} set default {self.value()}", f"alter {a} drop default", f"alter {a} set not null", f"alter {a} drop not null",
            f"add constraint k check ({a}::text <> '7')", f"add constraint q unique ({a})", f"drop constraint {self.pick('k', 'q', 'f')}",
            *self.given("key", f"add constraint f foreign key ({a}) references u(a) on delete cascade"))

    def definition(self):
        t, (a, b), local = self.table(), self.random.sample("abc", 2), self.pick("", "local ")
        return self.pick(
            *(f"alter table {t} {self.alteration()}" for _ in range(6)), f"alter table {t} {self.alteration()}, {self.alteration()}",
            f"alter table {t} rename {a} to x; alter table {t} rename {b} to {a}; alter table {t} rename x to {b}",
            "alter table t rename to x; alter table u rename to t; alter table x rename to u",
            f"drop table if exists {t} cascade; {self.create(t)}", f"truncate {t}",
            f"drop table if exists u; create table u as select {self.pick('*', 'b, a')} from t",
            *self.given("temp", self.create("t", True), self.create("u", True), "drop table t", "discard temp", "alter table t rename to x"),
            *self.given("schema", f"set {local}search_path = {self.pick('s, public', 'public, s')}", "reset search_path") * 2,
            *self.given("view", f"drop view if exists v; create view v as select {self.pick('*', 'b as a, a as b')} from {t}",
                        f"create or replace view v as select * from {t}", f"create materialized view m as select * from {t}",
                        "refresh materialized view m", "drop materialized view m"),
            *self.given("enum", f"alter type e rename value '{self.pick(*'1237')}' to '{self.pick(*'1245')}'"),
            *self.given("zone", f"set {local}time zone '{self.pick('UTC', 'Asia/Tokyo', 'America/New_York')}'", "reset all",
                        f"alter table {t} alter z type {self.pick('timestamp', 'timestamptz', 'date')}"),
            *self.given("index", f"create unique index i on {t} ({a})", f"create unique index i on {t} ({a}) where {b} is not null",
                        "drop index i", f"alter table {t} add primary key ({a})", f"alter table {t} add unique ({a}) deferrable initially deferred"))

    def statement(self):
        """Its text; with the number of its parameters, or with the rows that it is sent."""
        t, (a, b) = self.table(), self.random.sample("abc", 2)
        return self.pick(
            f"insert into {t} values ({self.value()}, {self.value()})", f"insert into {t} values ({self.value()}, default) returning *",
            f"insert into {t} ({a}) values ({self.value()})", f"insert into {t} default values", "insert into u select * from t",
            f"insert into {t} ({a}, {b}) values (1, 2) on conflict ({a}) do update set {b} = excluded.{b}",
            f"update {t} set {a} = {self.value()}", f"update {t} set {a} = default", f"update {t} set {a} = {b}, {b} = {a}",
            f"delete from {t} where {a} = '{self.pick(*'127')}' returning *", f"select * from {t}", f"select {a} from {t} where {a} > '2'",
            f"select max({a}), count({b}) from {t}", f"select to_json(x)::text from {t} x", "execute p(2)",
            (f"copy {t} from stdin", "1\t2\t3\n"), (f"copy {t} ({a}) from stdin", "7\n"), (f"insert into {t} values ($1, $2)", 2),
            (f"update {t} set {a} = $1 where {b} = $2", 2), (f"select {a}::text from {t} where {b} = $1", 1), (f"select * from {t}", 0),
            *self.given("view", "select * from v", "select * from m", ("select a::text from v", 0)) * 2,
            *self.given("zone", f"insert into {t} (z) values ('2020-01-01 23:00')", f"select z::date, z::text from {t}",
                        f"select count(*) from {t} where z > '2020-01-01 20:00'") * 2)

    def steps(self):
        steps = [Step(0, text) for text in (
            *self.given("enum", "create type e as enum ('3', '2', '1', '7')"), *self.given("schema", "create schema s", self.create("s.t")),
            "create table u (a int unique, b int, c int)", "insert into u values (1, 2, 3), (2, 1, 7), (7, 4, 1)",
            self.create("t"), "insert into t values ('1', '2'), ('2', '7')")]
        # The same texts come again: what a server remembers of them has to follow the definitions.
        statements, definitions = [self.statement() for _ in range(9)], [self.definition() for _ in range(10)]
        session = 0
        for _ in range(110):
            if self.random.random() < 0.2: session = self.random.randrange(SESSIONS)
            drawn = self.random.choices([
                self.pick(*statements), self.pick(self.pick(*definitions), self.definition()),
                self.pick("begin", "begin; savepoint a", "commit", "rollback", "savepoint a", "rollback to a", "release a"),
                self.pick("select 1 / 0", f"prepare p as insert into t ({self.pick(*'abc')}) values ($1)")], (50, 25, 21, 4))[0]
            match drawn:
                case str(): steps.append(Step(session, drawn))
                case (text, int(count)): steps.append(Step(session, text, [self.pick("1", "2", "7", "1.26") for _ in range(count)]))
                case (text, rows): steps.append(Step(session, text, rows=rows))
        return steps


class Session:
    def __init__(self, address):
        self.link = pq.PGconn.connect(address.encode())
        if self.link.status != pq.ConnStatus.OK: sys.exit(self.link.error_message)
        self.link.notice_handler = lambda notice: None
        self.prepared = {}

    @property
    def state(self): return self.link.transaction_status

    def run(self, step):
        result = self.result(step)
        if result.status == pq.ExecStatus.FATAL_ERROR:
            return Answer((result.error_field(pq.DiagnosticField.SQLSTATE) or b"lost").decode(), None, result.error_message)
        rows = sorted(([result.get_value(row, at) for at in range(result.nfields)] for row in range(result.ntuples)), key=str)
        return Answer(None, rows if result.nfields else result.command_tuples, None)

    def result(self, step):
        if step.values is None:
            result = self.link.exec_(step.text.encode())
            if result.status == pq.ExecStatus.COPY_IN:
                self.link.put_copy_data(step.rows.encode())
                self.link.put_copy_end()
                result, = iter(self.link.get_result, None)
            return result
        if step.text not in self.prepared:
            name = b"s%d" % len(self.prepared)
            result = self.link.prepare(name, step.text.encode())
            if result.status == pq.ExecStatus.FATAL_ERROR: return result
            self.prepared[step.text] = name
        return self.link.exec_prepared(self.prepared[step.text], [value.encode() for value in step.values])

    def close(self):
        self.link.exec_(b"rollback; discard temp")
        self.link.finish()


def play(steps, options):
    """The first difference, or nil."""
    theirs = [Session(options.postgres + " options='-c lock_timeout=40ms -c timezone=UTC'") for _ in range(SESSIONS + 1)]
    ours = [Session(options.kintsugi[at % len(options.kintsugi)]) for at in range(SESSIONS + 1)]
    for session in theirs[-1], ours[-1]:
        for what in "schema if exists s", "materialized view if exists m", "view if exists v", "table if exists t, u, x", "type if exists e":
            if session.run(Step(0, f"drop {what} cascade")).error: sys.exit(f"drop {what}: {session.link.error_message}")
    done, writer = [], None
    try:
        for step in steps + LOOK:
            # We have one writer at a time: another one would wait for it.
            if writer is not None and not NOT_A_WRITE.match(step.text): step = step._replace(session=writer)
            a, b = theirs[step.session], ours[step.session]
            if a.state == pq.TransactionStatus.INERROR and not step.text.startswith(("rollback", "commit")):
                step = Step(step.session, "rollback")
            expected = a.run(step)
            if step not in LOOK: done.append(step)
            if expected.error in LEFT_OUT:
                if a.state == pq.TransactionStatus.INERROR: b.run(Step(0, "select 1 / 0"))
                continue
            found = b.run(step)
            if bool(expected.error) != bool(found.error) or a.state != b.state:
                return Finding("LOST" if found.error == "lost" else "REFUSED" if found.error else "LAX", done, expected, found)
            if expected.rows != found.rows: return Finding("SILENT", done + [step] * (step in LOOK), expected, found)
            if a.state == pq.TransactionStatus.IDLE:
                if writer == step.session: writer = None
            elif not NOT_A_WRITE.match(step.text):
                writer = step.session
    finally:
        for session in theirs + ours: session.close()


def shortened(finding, options):
    """Leaves out ever smaller stretches, for as long as something of its kind is still found."""
    size = len(finding.steps) // 2
    while size > 0:
        for end in range(len(finding.steps), 0, -size):
            other = play(finding.steps[:max(0, end - size)] + finding.steps[end:], options)
            if other and other.kind == finding.kind and len(other.steps) < len(finding.steps): finding = other
        size //= 2
    return finding


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--postgres", required=True, metavar="CONNINFO")
    parser.add_argument("--kintsugi", required=True, metavar="CONNINFO", action="append")
    parser.add_argument("--seed", type=int, default=1, help="of the first episode")
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--all", action="store_true", help="print also what only one of the two refuses")
    options = parser.parse_args()
    counts, seed, end = collections.Counter(), options.seed, time.monotonic() + options.seconds
    while time.monotonic() < end:
        finding = play(Episode(seed).steps(), options)
        counts[finding.kind if finding else "equal"] += 1
        if finding and (options.all or finding.kind in ("SILENT", "LOST")):
            finding = shortened(finding, options)
            print(f"{finding.kind} seed {seed}")
            for step in finding.steps: print(f"  {step.session}: {step.text}", *filter(None, step[2:]))
            print(f"  PostgreSQL {finding.theirs.message or finding.theirs.rows}\n  Kintsugi   {finding.ours.message or finding.ours.rows}", flush=True)
        seed += 1
    print(f"seeds {options.seed} to {seed - 1}: " + ", ".join(f"{count} {kind}" for kind, count in counts.most_common()))
    sys.exit(1 if counts["SILENT"] or counts["LOST"] else 0)


main()
