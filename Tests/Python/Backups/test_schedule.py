import os
from urllib.request import urlopen

import redis

from harness.nodes import ENVIRONMENT, HOST, eventually
from harness.spaces import Bucket
from harness.testing import PORT, one_node, three_nodes


def metrics(node):
    with urlopen(f"http://{HOST}:{PORT + 400 + node}/metrics") as response:
        return response.read().decode()


def test_another_node_takes_over_and_only_scheduled_backups_expire(tmp_path, vault, key):
    target = ("s3://vault", *key)
    with three_nodes(tmp_path / "k") as (cluster, kintsugi):
        manual = kintsugi("backup", "create", *target)["id"]
        kintsugi("space", "create", "photos", "--kind", "files")
        Bucket(cluster, "photos").client(1).put_object(Bucket="photos", Key="a", Body=os.urandom(1_000_000))
        node = redis.Redis(HOST, cluster.port(1, "redis"), socket_timeout=60)
        node.config_set("slowlog-log-slower-than", 0)
        kintsugi("backup", "schedule", *target, "--every", "1s", "--keep", 1, "--max-rate", "256kb")
        shown = [node.slowlog_get(128), kintsugi("audit"), kintsugi.status()]

        def snapshots():
            return kintsugi("files", "snapshot", "photos")["snapshots"]

        def listed():
            return [backup["id"] for backup in kintsugi("backup", "list", *target)["backups"]]

        def is_uploading():
            shown.append(kintsugi.status())
            return shown[-1]["running"] and snapshots()

        eventually("an upload", is_uploading)
        uploader = shown[-1]["running"]["node"]
        cluster.kill(uploader)
        interrupted = listed()[-1]
        eventually("a takeover", lambda: kintsugi.status().get("last_good", {}).get("node") not in (None, uploader))
        eventually("the interrupted backup to expire", lambda: interrupted not in listed())
        kintsugi("backup", "unschedule")
        eventually("the last upload to end", lambda: not snapshots())
        assert listed()[0] == manual
        assert kintsugi("backup", "verify", *target)["backups"][-1]["spaces"] == ["default", "photos"]
        assert "\nkintsugi_backup_age_seconds " in metrics(uploader % 3 + 1)
        for secret in [key[1].read_text().strip(), ENVIRONMENT["AWS_SECRET_ACCESS_KEY"]]:
            assert secret not in str([*shown, cluster.log(1), cluster.log(2), cluster.log(3)])


def test_a_failing_target_is_reported_and_tried_again(tmp_path, monkeypatch):
    with one_node(tmp_path / "k", PORT) as kintsugi:
        monkeypatch.chdir(tmp_path)
        schedule = kintsugi("backup", "schedule", "unmounted/backups", "--every", "1s")["schedule"]
        assert schedule["target"] == str(tmp_path / "unmounted/backups")
        eventually("the failure", lambda: "\nkintsugi_backup_failing 1" in metrics(1))
        assert "No such file or directory" in kintsugi.status()["last_failure"]["error"]
        assert redis.Redis(HOST, PORT + 1).set("still", "served")
        kintsugi("cluster", "restart", "--node", 1)
        (tmp_path / "unmounted").mkdir()
        eventually("a good backup", lambda: kintsugi.status()["last_good"])
        assert kintsugi("backup", "status")["last_failure"] is None


def test_the_schedule_works_with_tls(tmp_path):
    with one_node(tmp_path / "k", PORT, "--tls") as kintsugi:
        for kind in ["database", "files"]:
            kintsugi("space", "create", kind, "--kind", kind)
        kintsugi("backup", "schedule", tmp_path / "backups", "--every", "1h")
        eventually("a good backup", lambda: kintsugi("backup", "status")["last_good"])
        assert len(kintsugi("backup", "restore", tmp_path / "backups", "--replace")["spaces"]) == 3
