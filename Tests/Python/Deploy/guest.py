"""A guest of Debian's user-mode-linux, which runs a real systemd and reaches no network but its own."""

import os
import signal
import subprocess
from contextlib import contextmanager
from itertools import count
from pathlib import Path

from harness.nodes import TIMEOUT, eventually

INIT = Path(__file__).resolve().with_name("guest-init.sh")


class Guest:
    """Runs scripts as root, one at a time. They begin in `mailbox`, which both sides can write."""

    def __init__(self, mailbox, kernel):
        self.mailbox, self._kernel, self._jobs = mailbox, kernel, count(1)

    def run(self, script):
        job = self.mailbox / str(next(self._jobs))
        job.write_text(script)
        job.rename(job.with_suffix(".sh"))
        code = job.with_suffix(".code")
        eventually(script, lambda: code.exists() or self._kernel.poll() is not None, 3 * TIMEOUT)
        assert code.exists(), (self.mailbox / "console").read_text(errors="replace")
        out, err = (job.with_suffix(suffix).read_text() for suffix in [".out", ".err"])
        return subprocess.CompletedProcess(script, int(code.read_text()), out, err)

    def succeed(self, script):
        done = self.run(script)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}{self.run('journalctl -n 40').stdout}"
        return done.stdout.strip()

    def wait_for(self, script):
        eventually(script, lambda: self.run(script).returncode == 0)


@contextmanager
def boot(mailbox):
    root = ["root=/dev/root", "rootfstype=hostfs", "rootflags=/", "ro", f"init={INIT}"]
    options = ["mem=1536M", "con=null", "con0=null,fd:1", f"uml_dir={mailbox}", f"mailbox={mailbox}"]
    with (
        open(mailbox / "console", "w") as console,
        subprocess.Popen(
            ["nice", "linux.uml", *root, *options],
            stdin=subprocess.DEVNULL,
            stdout=console,
            stderr=console,
            start_new_session=True,
        ) as kernel,
    ):
        try:
            yield Guest(mailbox, kernel)
        finally:
            # Each of the guest's processes is one here, in the kernel's own process group.
            os.killpg(kernel.pid, signal.SIGKILL)
