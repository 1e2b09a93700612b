"""What the tests of restores share: a space of each kind, and a restore that pauses at a chosen step."""

import os
import random
import signal
import subprocess
from contextlib import contextmanager

import psycopg
import redis

from harness.nodes import ENVIRONMENT, HOST, TIMEOUT
from harness.testing import BINARY, PORT, s3_client

KINDS = {
    "cache": [],
    "sharded": ["--shards", 3],
    "database": ["--kind", "database"],
    "files": ["--kind", "files"],
    "postgres": ["--kind", "postgres"],
}


def items(seed):
    """Some keys are in every version of the data, and some only in this one. One value needs a chunk."""
    generator = random.Random(seed)
    keys = ["a", "b/c", f"only/{seed}"]
    return {key: generator.randbytes(generator.randrange(1, 2000)) for key in keys} | {"z": generator.randbytes(70_000)}


def listed(kintsugi):
    return {space["name"]: space for space in kintsugi("space", "list")["spaces"]}


class Space:
    """Holds a dictionary of bytes, whatever its kind."""

    def __init__(self, kintsugi, name, node=1):
        self.name, self.port = name, PORT + node
        self.info = listed(kintsugi)[name]
        self.kind = self.info["kind"]
        self.s3 = s3_client(self.port + 300, kintsugi("files", "env")) if self.kind == "files" else None

    @classmethod
    def create(cls, kintsugi, name, kind, contents):
        kintsugi("space", "create", name, *KINDS[kind])
        space = cls(kintsugi, name)
        space.write(contents)
        return space

    def cache(self):
        return redis.Redis(HOST, self.port, self.info["number"], socket_timeout=TIMEOUT)

    def sql(self):
        return psycopg.connect(host=HOST, port=self.port + 200, dbname=self.name, autocommit=True)

    def write(self, contents):
        if self.kind == "cache":
            with self.cache() as client:
                client.flushdb()
                for key, value in contents.items():
                    client.set(key, value)
        elif self.kind == "files":
            for key in self.keys() - contents.keys():
                self.s3.delete_object(Bucket=self.name, Key=key)
            for key, value in contents.items():
                self.s3.put_object(Bucket=self.name, Key=key, Body=value)
        else:
            with self.sql() as sql:
                sql.execute("create table if not exists items (name text primary key, body bytea)")
                sql.execute("delete from items")
                for item in contents.items():
                    sql.execute("insert into items values (%s, %s)", item)

    def keys(self):
        return {entry["Key"] for entry in self.s3.list_objects_v2(Bucket=self.name).get("Contents", [])}

    def read(self):
        if self.kind == "cache":
            with self.cache() as client:
                return {key.decode(): client.get(key) for key in client.scan_iter(count=1000)}
        if self.kind == "files":
            return {key: self.s3.get_object(Bucket=self.name, Key=key)["Body"].read() for key in self.keys()}
        with self.sql() as sql:
            return dict(sql.execute("select name, body from items").fetchall())


# A step is one call of `send`. SPOIL_WITH overwrites the text SPOIL on its way, so the node stores something else.
SHIM = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>

static const char *variable(const char *name) { return getenv(name) ? getenv(name) : ""; }

ssize_t send(int socket, const void *bytes, size_t count, int flags) {
    static _Atomic int steps, matches;
    ssize_t (*next)(int, const void *, size_t, int) = dlsym(RTLD_NEXT, "send");
    const char *pause = variable("PAUSE_AT_TEXT"), *spoil = variable("SPOIL");
    if (*pause && memmem(bytes, count, pause, strlen(pause)) && ++matches == 1) raise(SIGSTOP);
    char *found = *spoil ? memmem(bytes, count, spoil, strlen(spoil)) : NULL;
    if (found) memcpy(found, variable("SPOIL_WITH"), strlen(variable("SPOIL_WITH")));
    ssize_t sent = next(socket, bytes, count, flags);
    if (++steps == atoi(variable("PAUSE_AFTER_STEP"))) raise(SIGSTOP);
    return sent;
}
"""


def build_shim(folder, source=SHIM):
    (folder / "shim.c").write_text(source)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / "shim.so", folder / "shim.c", "-ldl"], check=True)
    return folder / "shim.so"


class Restore(subprocess.Popen):
    def has_paused(self):
        """Waits until it has paused or ended."""
        return os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code == os.CLD_STOPPED

    def finish(self):
        """Returns its exit code and what it has said."""
        self.send_signal(signal.SIGCONT)
        said = self.communicate(timeout=TIMEOUT)[0]
        return self.returncode, said


@contextmanager
def restoring(kintsugi, shim, *words, **variables):
    command = [str(word) for word in [BINARY, "backup", "restore", *words, *kintsugi.flags]]
    environment = ENVIRONMENT | {"LD_PRELOAD": str(shim)} | {name: str(value) for name, value in variables.items()}
    with Restore(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process
        finally:
            process.kill()
