"""Runs commands, and the manual's pages, on the hosts of the fixture `ssh`."""

import re

from harness.nodes import eventually

FOUNDERS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
# A reader repeats these until they show what the page does.
REPEATABLE = re.compile(r"kintsugi (status|node list|backup verify)\b")


def succeed(ssh, host, script):
    done = ssh(host, script)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def shows(output, sample):
    """`...` in the sample matches anything, and runs of blanks are equal."""
    pattern = ".*".join(map(re.escape, " ".join(sample.split()).split("...")))
    return re.fullmatch(pattern, " ".join(output.split())) is not None


def follow(ssh, text):
    """Each `sh` block begins with a comment that names its hosts. A `text` block right behind it is the end of its output."""
    for script, sample in re.findall(r"```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?", text, re.DOTALL):
        heading, commands = script.split("\n", 1)
        hosts = FOUNDERS if heading == "# On each host" else [heading.removeprefix("# On ")]
        is_repeatable = all(map(REPEATABLE.match, commands.splitlines()))
        for host in hosts:
            if is_repeatable:
                eventually(
                    commands,
                    lambda h=host, c=commands, s=sample: (
                        shows(ssh(h, c).stdout, f"...{s}") and ssh(h, c).returncode == 0
                    ),
                )
            else:
                printed = succeed(ssh, host, commands)
                assert shows(printed, f"...{sample}"), printed
