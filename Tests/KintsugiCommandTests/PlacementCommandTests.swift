import Foundation
import Testing

/// Spaces on some of five nodes, with real processes.
@Suite(.serialized)
struct PlacementCommandTests {
    /// What each script begins with.
    private static let prelude = """
        import concurrent.futures, json, redis, subprocess, sys, time
        program, directory, strategy, *ports = sys.argv[1:]
        beside = concurrent.futures.ThreadPoolExecutor(8).submit
        def kintsugi(words, code=0):
            done = subprocess.run([program, *words.split(), "--dir", directory, "--json"], capture_output=True, text=True)
            assert done.returncode == code, (words, done)
            return done.stdout + done.stderr
        def client(node): return redis.Redis(port=int(ports[node - 1]), db=16, socket_timeout=30)
        def space(): return json.loads(kintsugi("space list"))["spaces"][1]
        def holders():
            status = subprocess.run([program, "status", "--dir", directory, "--json"], capture_output=True).stdout
            return [node["id"] for node in json.loads(status)["nodes"] if any(g["group"] == "jobs" for g in node["groups"])]
        def until(isSo):
            end = time.time() + 30
            while not isSo():
                assert time.time() < end, space()
                time.sleep(0.02)
        kintsugi(f"space create jobs --strategy {strategy}")
        until(lambda: holders() == [1, 2, 3] and space()["leader"])

        """

    private func run(_ script: String, strategy: String = "consensus") throws {
        let cluster = try TestCluster(nodes: 5)
        let ports = (1...5).map { "\(cluster.port($0))" }
        let outcome = try Program.run(
            Program.python, ["-c", Self.prelude + script, Program.kintsugi, cluster.path, strategy] + ports,
            seconds: 150)
        #expect(outcome.code == 0, "\(outcome.errors)")
    }

    @Test("a node without a copy serves all that one with a copy does")
    func guests() throws {
        try self.run(
            """
            guest, other = client(4), client(5)
            guest.xadd("events", {"old": 1})
            job, event = beside(guest.brpop, "queue", 20), beside(guest.xread, {"events": "$"}, block=20000)
            until(lambda: guest.info("clients")["blocked_clients"] == 2)
            assert guest.xlen("events") == 1
            kintsugi(f"cluster kill --node {space()['leader']}")
            other.lpush("queue", "job"), other.xadd("events", {"new": 1})
            assert job.result() == (b"queue", b"job") and [e[1] for e in event.result()[0][1]] == [{b"new": b"1"}]
            assert guest.pipeline(False).incr("n").get("n").incr("n").wait(1, 5000).execute() == [1, b"1", 2, 1]
            guest.config_set("stream-node-max-entries", 7)
            assert guest.config_get("stream-node-max-entries") == {"stream-node-max-entries": "7"}
            # More than a frame between nodes has, and more than a leader keeps for one guest.
            guest.setrange("large", 26 << 20, "x")
            assert [len(value) for value in guest.pipeline(False).get("large").get("large").execute()] == [(26 << 20) + 1] * 2
            until(lambda: space()["leader"])
            assert "need as many nodes" in kintsugi("space alter jobs --copies 6", code=1)
            assert "--force" in kintsugi("space alter jobs --copies 1", code=1)
            assert "every node" in kintsugi("space alter default --copies 3 --force", code=1)
            """)
    }

    @Test(
        "copies come, go and come again while clients count and listen",
        arguments: ["consensus", "in-sync", "primary-backup"])
    func moves(strategy: String) throws {
        try self.run(
            """
            listeners = [client(node).pubsub() for node in (3, 5)]
            for listener in listeners:
                listener.subscribe("news")
                assert listener.get_message(timeout=10)["type"] == "subscribe"
            isOver = False
            def count():
                clients, count = [client(node) for node in (2, 3, 4, 5)], 0
                while not isOver:
                    count += 1
                    assert clients[count % 4].pipeline().incr("count").publish("news", count).execute() == [count, 2]
                    assert int(clients[(count + 1) % 4].get("count")) == count
                return count
            counted = beside(count)
            try:
                for copies in 5, 2, 3:
                    kintsugi(f"space alter jobs --copies {copies} --force")
                    until(lambda: holders() == list(range(1, copies + 1)))
                kintsugi("node remove 1 --force")
                until(lambda: holders() == [2, 3, 4] and space()["settled"])
            finally: isOver = True
            numbers = list(range(1, counted.result() + 1))
            for listener in listeners: assert [int(listener.get_message(timeout=10)["data"]) for _ in numbers] == numbers
            """, strategy: strategy)
    }

    @Test("a space that goes on with an older copy leaves alone the disks that another one waits for")
    func olderCopy() throws {
        try self.run(
            """
            for name in "b", "c": kintsugi(f"space create {name} --strategy in-sync --copies 2")
            other = redis.Redis(port=int(ports[3]), db=18)
            assert other.set("x", 1) and json.loads(kintsugi("space list"))["spaces"][3]["nodes"] == [1, 2]
            assert client(4).pipeline(False).set("n", 1).wait(2, 10000).execute() == [True, 2]
            kintsugi("cluster kill --node 3")
            assert client(4).incr("n") == 2
            for node in 1, 2: kintsugi(f"cluster kill --node {node}")
            kintsugi("cluster restart --node 3")
            assert json.loads(kintsugi("space recover jobs --from 3 --accept-loss"))["deleted"] == [1, 2]
            until(lambda: space()["settled"] and space()["strategy"] == "consensus")
            assert client(4).incr("n") == 2
            for node in 1, 2: kintsugi(f"cluster restart --node {node}")
            until(lambda: holders() == [3, 4, 5])
            assert other.get("x") == b"1" and client(1).incr("n") == 3
            """)
    }

    @Test("a cluster that is made anew has the most recent copy of each space")
    func newCluster() throws {
        try self.run(
            """
            kintsugi("space create carts --strategy in-sync --copies 2")
            carts = redis.Redis(port=int(ports[0]), db=17)
            assert carts.set("x", 1) and client(1).pipeline(False).set("y", 1).wait(2, 10000).execute() == [True, 2]
            kintsugi("cluster kill --node 4")
            assert carts.set("x", 2)
            kintsugi("cluster kill --node 5"), kintsugi("cluster restart --node 4")
            assert redis.Redis(port=int(ports[3])).pipeline(False).set("z", 1).wait(3, 10000).execute() == [True, 3]
            for node in 1, 2, 3, 4: kintsugi(f"cluster kill --node {node}")
            new = ["--dir", f"{directory}/new"]
            subprocess.run([program, "recover", *new, "--survivors", *(f"{directory}/{n}" for n in (4, 5, 1))], check=True)
            node = subprocess.Popen(["timeout", "60", program, "serve", *new], stdout=subprocess.PIPE, text=True)
            try:
                port = int(node.stdout.readline().split("redis=")[1].split()[0].split(":")[1])
                assert [redis.Redis(port=port, db=db).incr(key) for db, key in ((17, "x"), (16, "y"), (0, "z"))] == [3, 2, 2]
            finally: node.terminate(), node.wait()
            """)
    }

    @Test("a space that has lost most of its copies for good goes on with the last one")
    func lostMajority() throws {
        try self.run(
            """
            assert client(4).pipeline(False).set("kept", 1).wait(2, 10000).execute() == [True, 2]
            for node in 1, 2: kintsugi(f"cluster kill --node {node}")
            until(lambda: space()["leader"] != 3)
            assert "cannot move" in kintsugi("node remove 1 --force", code=1)
            kintsugi("space recover jobs --from 3 --accept-loss")
            assert client(5).incr("kept") == 2
            for node in 1, 2: kintsugi(f"node remove {node} --force")
            until(lambda: holders() == [3, 4, 5] and space()["settled"] and space()["strategy"] == "consensus")
            kintsugi("cluster kill --node 3")
            assert client(5).incr("kept") == 3
            """)
    }
}
