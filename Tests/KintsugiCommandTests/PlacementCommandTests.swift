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
        def serve(*words):
            command = ["setpriv", "--pdeathsig", "KILL", program, "serve", *words]
            return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        def client(node): return redis.Redis(port=int(ports[node - 1]), db=16, socket_timeout=30)
        def space(): return json.loads(kintsugi("space list"))["spaces"][1]
        def holds(port):
            try: status = json.loads(redis.Redis(port=int(port), socket_timeout=30).execute_command("KINTSUGI", "STATUS"))
            except redis.ConnectionError: return False
            return any(group["group"] == "jobs" for group in status["groups"])
        def holders(): return [node for node, port in enumerate(ports, 1) if holds(port)]
        def until(isSo):
            end = time.time() + 60
            while not isSo():
                assert time.time() < end, space()
                time.sleep(0.2)
        kintsugi(f"space create jobs --strategy {strategy}")
        until(lambda: holders() == [1, 2, 3] and space()["leader"])

        """

    private func run(_ script: String, strategy: String = "consensus", settings: [String: String] = [:]) throws {
        // Most scripts expect copies to stay where they were put.
        let settings = settings.merging(["KINTSUGI_BALANCE_AFTER": "1h"]) { given, _ in given }
        let cluster = try TestCluster(nodes: 5, environment: settings)
        let ports = (1...5).map { "\(cluster.port($0))" }
        let outcome = try Program.run(
            Program.python, ["-c", Self.prelude + script, Program.kintsugi, cluster.path, strategy] + ports,
            environment: settings,
            seconds: 300)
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
            listener = other.pubsub()
            listener.subscribe("news")
            until(lambda: guest.pubsub_numsub("news") == [(b"news", 1)])
            kintsugi("cluster kill --node 5"), kintsugi("cluster restart --node 5")
            until(lambda: guest.pubsub_numsub("news") == [(b"news", 0)])
            assert "need as many nodes" in kintsugi("space alter jobs --copies 6", code=1)
            assert "--force" in kintsugi("space alter jobs --copies 1", code=1)
            assert "--force" in kintsugi("space alter default --copies 3", code=1)
            """, settings: TestCluster.patient)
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
                    time.sleep(0.05)
                return count
            counted = beside(count)
            try:
                for copies in 5, 2, 3:
                    kintsugi(f"space alter jobs --copies {copies} --force")
                    # Which copies stay depends on which are in sync just then.
                    until(lambda: len(holders()) == copies and holders() == space()["wanted"])
                kintsugi("node remove 1 --force")
                until(lambda: len(holders()) == 3 and 1 not in holders() and space()["settled"])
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
            # A space that has had no leader for some seconds is refused at once, until it has one again.
            def serves(client):
                try: return client.dbsize() >= 0
                except redis.BusyLoadingError: return False
            until(lambda: holders() == [3, 4, 5] and serves(other))
            assert other.get("x") == b"1" and client(1).incr("n") == 3
            """)
    }

    @Test("a space whose primary and another of its three copies are gone is recovered from the third")
    func primaryAndCopyGone() throws {
        try self.run(
            """
            kintsugi("transfer --group jobs --to 2")
            assert client(1).pipeline(False).set("kept", 1).wait(2, 10000).execute() == [True, 2]
            for node in 3, 2: kintsugi(f"cluster kill --node {node}")
            time.sleep(2)
            kintsugi("space recover jobs --from 1 --accept-loss --stopped")
            until(lambda: holders() == [1, 4, 5] and space()["settled"])
            assert client(4).incr("kept") == 2
            """, strategy: "in-sync")
    }

    @Test("a cluster that is made anew has the most recent copy of each space")
    func newCluster() throws {
        try self.run(
            """
            kintsugi("space create carts --strategy in-sync --copies 2")
            carts = redis.Redis(port=int(ports[0]), db=17)
            assert carts.set("x", 1) and client(1).pipeline(False).set("y", 1).wait(2, 10000).execute() == [True, 2]
            until(lambda: json.loads(kintsugi("space list"))["spaces"][2]["survives"] == 1)
            kintsugi("cluster kill --node 4")
            assert carts.set("x", 2)
            kintsugi("cluster kill --node 5"), kintsugi("cluster restart --node 4")
            assert redis.Redis(port=int(ports[3])).pipeline(False).set("z", 1).wait(3, 10000).execute() == [True, 3]
            for node in 1, 2, 3, 4: kintsugi(f"cluster kill --node {node}")
            new = ["--dir", f"{directory}/new"]
            subprocess.run([program, "recover", *new, "--survivors", *(f"{directory}/{n}" for n in (4, 5, 1))], check=True)
            node = serve(*new)
            port = int(node.stdout.readline().split("redis=")[1].split()[0].split(":")[1])
            assert [redis.Redis(port=port, db=db).incr(key) for db, key in ((17, "x"), (16, "y"), (0, "z"))] == [3, 2, 2]
            # Under the number of a node that wrote in the old cluster, in as many starts.
            own = int(ports[0]) if port != int(ports[0]) else int(ports[3])
            number, home = own - int(ports[0]) + 1, f"{directory}/again"
            add = f"node add {number}=127.0.0.1:{own + 100} --out {home}.join --connect 127.0.0.1:{port}"
            subprocess.run([program, *add.split()], check=True)
            again = serve(*f"--dir {home} --node {number} --seed {home}.join --redis-listen 127.0.0.1:{own}".split())
            assert again.stdout.readline().startswith("ready")
            assert [redis.Redis(port=own, db=db).incr(key) for db, key in ((17, "x"), (16, "y"), (0, "z"))] == [4, 3, 3]
            """)
    }

    @Test("copies that are silent, and may serve still, are given up only on a person's word")
    func silentMajority() throws {
        try self.run(
            """
            assert client(4).pipeline(False).set("kept", 1).wait(2, 10000).execute() == [True, 2]
            for node in 1, 2: kintsugi(f"cluster kill --node {node} --signal STOP")
            try:
                until(lambda: space()["leader"] != 3 and space()["survives"] == 0)
                assert "--stopped: 1, 2" in kintsugi("space recover jobs --from 3 --accept-loss", code=1)
                kintsugi("space recover jobs --from 3 --accept-loss --stopped")
                assert client(5).incr("kept") == 2
            finally:
                for node in 1, 2: kintsugi(f"cluster kill --node {node} --signal CONT")
            # They were not removed: they put their disks aside, and join anew.
            until(lambda: space()["settled"] and space()["survives"] == 1)
            until(lambda: [node["state"] for node in json.loads(kintsugi("status"))["nodes"]] == ["up"] * 5)
            assert client(1).incr("kept") == 3
            """)
    }

    @Test("a copy goes where there is memory for it; where there is none a command says so")
    func memory() throws {
        try self.run(
            """
            kintsugi("space create carts --copies 1")
            for name in "a", "b": kintsugi(f"space create {name} --copies 1")
            def place(name): return next(s for s in json.loads(kintsugi("space list"))["spaces"] if s["name"] == name)
            assert place("carts")["nodes"] == [4] and place("a")["nodes"] == [5]
            for db in 16, 17: redis.Redis(port=int(ports[0]), db=db).setrange("large", 12 << 20, "x")
            # Whichever node decides: one without a copy hears of a size some tenths of a second later.
            def sizes(port):
                listed = subprocess.check_output([program, "space", "list", "--connect", f"127.0.0.1:{port}", "--json"])
                return [s["bytes"] or 0 for s in json.loads(listed)["spaces"] if s["name"] in ("jobs", "carts")]
            for port in ports: until(lambda: min(sizes(port)) > 12 << 20)
            kintsugi("space alter jobs --copies 4")
            assert (placed := space())["nodes"] == [1, 2, 3, 5], placed
            assert "node 4 would hold" in kintsugi("space alter jobs --copies 5", code=1).lower()
            assert "node 4 would hold" in kintsugi("node remove 2", code=1).lower()
            assert "node 4 would hold" in kintsugi("node remove 2 --force")
            until(lambda: "Node 4 has reached max-memory" in subprocess.getoutput(f"{program} status --dir {directory}"))
            """, settings: ["KINTSUGI_MAX_MEMORY": "22mb"])
    }

    @Test("copies follow the zones that nodes are given, and commands say what is survived")
    func zones() throws {
        try self.run(
            """
            import os
            kintsugi("cluster balance leaders")
            assert client(1).set("kept", 1) and "critical_zones" not in space()
            for node, zone in enumerate("aabbc", 1):
                os.environ["KINTSUGI_ZONE"] = zone
                kintsugi(f"cluster restart --node {node}")
            def said(words): return subprocess.getoutput(f"{program} {words} --dir {directory}")
            until(lambda: "The loss of zone a would stop jobs." in said("status"))
            until(lambda: "survives: any one node, but not the loss of zone a" in said("space show jobs"))
            kintsugi("cluster balance on")
            until(lambda: "Every space survives the loss of any one zone." in said("space list"))
            until(lambda: json.loads(kintsugi("cluster balance"))["settled"])
            assert "no longer survive the loss of zone a" in kintsugi("node remove 5", code=1)
            assert "no space" in kintsugi("space show none", code=1)
            for node in 1, 2: kintsugi(f"cluster kill --node {node}")
            assert client(4).incr("kept") == 2
            """, settings: ["KINTSUGI_BALANCE_AFTER": "1s"])
    }

    @Test("a large value that filled the memory is deleted: writes go on")
    func deletion() throws {
        try self.run(
            """
            def isTaken(*words):
                try: return client(4).execute_command(*words)
                except redis.ResponseError as error: assert "memory" in str(error), error
            while isTaken("RPUSH", "queue", *[b"x" * 900] * 1000): time.sleep(0.05)
            assert client(4).delete("queue") == 1
            until(lambda: space()["bytes"] < 1 << 20)
            until(lambda: isTaken("SET", "k", "v"))
            """, settings: ["KINTSUGI_MAX_MEMORY": "16mb"])
    }

    @Test("a change of copies does not wait for a dead node, nor a spare for a space that is lost")
    func deadHolder() throws {
        try self.run(
            """
            for name in "a", "b", "lone": kintsugi(f"space create {name} --copies 1")
            assert json.loads(kintsugi("space list"))["spaces"][4]["nodes"] == [1]
            spares = []
            for node in 6, 7:
                port, home = int(ports[0]) + node - 1, f"{directory}/spare{node}"
                kintsugi(f"node add {node}=127.0.0.1:{port + 100} --spare --out {home}.join")
                spares.append(serve(*f"--dir {home} --node {node} --seed {home}.join --redis-listen 127.0.0.1:{port}".split()))
            def nodes(): return {node["id"]: node["state"] for node in json.loads(kintsugi("node list"))["nodes"]}
            until(lambda: nodes()[6] == nodes()[7] == "spare")
            kintsugi("transfer --group jobs --to 1")
            until(lambda: space()["leader"] == 1)
            kintsugi("cluster kill --node 1")
            until(lambda: space()["leader"] not in (None, 1))
            assert json.loads(kintsugi("space alter jobs --copies 4"))["spaces"][0]["copies"] == 4
            until(lambda: nodes()[6] == "up")
            kintsugi("cluster kill --node 2")
            until(lambda: nodes()[7] == "up")
            assert 1 in nodes() and client(3).set("k", 1)
            """, strategy: "primary-backup", settings: ["KINTSUGI_REPLACE_AFTER": "3s"])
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
