"""The JSON of a cluster with every kind and a continuous archive keeps its fields."""

import archiving
import pytest

from harness import golden
from harness.testing import PORT, Command, run, three_nodes


def test_a_cluster_with_an_archive(tmp_path):
    (tmp_path / "key").write_text("the key of this test, which is no secret\n")
    target = tmp_path / "target", "--key-file", tmp_path / "key"
    with three_nodes(tmp_path / "k") as (_, kintsugi):

        def expect(name, *words):
            return golden.expect(name, kintsugi(*name.partition("(")[0].split(), *words))

        carts = archiving.Keys.create(kintsugi, "carts")
        archiving.StockRows.create(kintsugi, "shop")
        archiving.Rows.create(kintsugi, "notes")
        archiving.Objects.create(kintsugi, "photos")
        kintsugi("space", "create", "sharded", "--shards", 2)
        names = "carts", "shop", "notes", "photos"
        expect("backup schedule", *target, "--continuous")
        archiving.archived(kintsugi, *names)
        archiving.write(carts, range(4))
        carts.destroy(carts.connect(PORT + 1))
        archiving.archived(kintsugi, *names)

        expect("space show", "carts")
        expect("space show (postgres)", "shop")
        expect("space show (sharded)", "sharded")
        expect("cluster balance")
        expect("top")
        golden.expect("doctor (cluster)", run("doctor", *kintsugi.flags)[1])
        expect("backup status (archive)")
        expect("backup list (archive)", *target)
        (flush,) = expect("backup events", *target, "--space", "carts")["events"]
        with archiving.opened(*target, "--space", "carts", "--before", flush["id"]) as receipt:
            golden.expect("backup open", receipt)
        expect("backup restore (archive)", *target, "--space", "carts", "--before", flush["id"], "--replace")


@pytest.mark.long
def test_compare():
    golden.expect("compare", Command()("compare", "--duration", 1))
