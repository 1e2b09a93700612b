import Foundation
import Testing

/// Job queues and messages in a space of their own, with real processes.
@Suite(.serialized)
struct SpaceJobTests {
    /// A worker and a listener at each node, and a queue in database 16. Jobs `a` are pushed while somebody kills a node, jobs `b`
    /// afterwards. Prints what WAIT counts; how many of each were acknowledged, are missing, and were done twice; then how many messages of those
    /// sent afterwards each listener lacks.
    private static let jobs = """
        import collections, redis, sys, threading, time
        ports = [int(port) for port in sys.argv[1:4]]
        def client(port): return redis.Redis(port=port, db=16, socket_timeout=20)
        done, heard, isOver = collections.Counter(), [set() for _ in ports], False
        def work(port):
            while not isOver:
                try:
                    job = client(port).brpop("jobs", 1)
                    if job: done[job[1].decode()] += 1
                except redis.RedisError: time.sleep(0.05)
        def listen(at):
            while not isOver:
                try:
                    listener = client(ports[at]).pubsub()
                    listener.subscribe("news")
                    while not isOver:
                        message = listener.get_message(ignore_subscribe_messages=True, timeout=0.2)
                        if message: heard[at].add(message["data"].decode())
                except redis.RedisError: time.sleep(0.05)
        threads = [threading.Thread(target=work, args=(port,)) for port in ports]
        threads += [threading.Thread(target=listen, args=(at,)) for at in range(3)]
        for thread in threads: thread.start()
        pushed = []
        def push(job):
            try:
                producer.lpush("jobs", job)
                pushed.append(job)
            except redis.RedisError as error: print(error, file=sys.stderr)
        # At a node that stays.
        producer = client(ports[0])
        while producer.pubsub_numsub("news") != [(b"news", 3)]: time.sleep(0.01)
        print("ready", flush=True)
        goesOn = threading.Thread(target=sys.stdin.readline)
        goesOn.start()
        while goesOn.is_alive(): push(f"a{len(pushed)}")
        while producer.pubsub_numsub("news") != [(b"news", 3)]: time.sleep(0.01)
        for at in range(50): push(f"b{at}")
        for at in range(50): producer.publish("news", at)
        until = time.time() + 10
        while time.time() < until and (any(job not in done for job in pushed if job[0] == "b") or producer.llen("jobs")):
            time.sleep(0.01)
        time.sleep(0.3)
        isOver = True
        for thread in threads: thread.join()
        producer.set("a", 1)
        counts = [producer.wait(2, 10000)]
        for name in "ab":
            of = [job for job in pushed if job[0] == name]
            counts += [len(of), sum(job not in done for job in of), sum(done[job] > 1 for job in of)]
        print(*counts, *(50 - len(messages) for messages in heard))
        """

    @Test(
        "workers that wait in a space get each job, also when its leader is killed",
        arguments: ["consensus", "in-sync", "primary-backup"])
    func workersWait(strategy: String) throws {
        let cluster = try TestCluster()
        let made = try Program.kintsugi("space", "create", "jobs", "--strategy", strategy, "--dir", cluster.path)
        #expect(made.code == 0, "\(made.errors)")
        let killed = try cluster.leader(of: "jobs")
        let ports = ([1, 2, 3].filter { $0 != killed } + [killed]).map { "\(cluster.port($0))" }
        let client = Process()
        client.executableURL = URL(fileURLWithPath: Program.python)
        client.arguments = ["-c", Self.jobs] + ports
        let (input, output) = (Pipe(), Pipe())
        client.standardInput = input
        client.standardOutput = output
        try client.start()
        #expect(output.fileHandleForReading.readData(ofLength: 6) == Data("ready\n".utf8))
        usleep(200_000)
        try cluster.kill(killed)
        try cluster.restart(killed)
        _ = try cluster.leader(of: "jobs")
        input.fileHandleForWriting.write(Data("go on\n".utf8))
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        client.waitUntilExit()
        let counts = text.split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        try #require(counts.count == 10, "\(text)")
        // WAIT counts the space's own copies.
        #expect(counts[0] == 2 && counts[1] > 10 && counts[4] == 50, "\(counts)")
        // The killed node's own worker may have been handed one, whose reply went with the node.
        if strategy != "primary-backup" { #expect(counts[2] <= 1 && counts[3] == 0, "\(counts)") }
        #expect(counts[5...].allSatisfy { $0 == 0 }, "\(counts)")
    }

    @Test("who waits in a space that is dropped is told")
    func droppedSpaceEndsWaits() throws {
        let cluster = try TestCluster()
        #expect(try Program.kintsugi("space", "create", "jobs", "--dir", cluster.path).code == 0)
        let waiters = (1...3).map { node in
            Program.inBackground("redis-cli", ["-p", "\(cluster.port(node))", "-n", "16", "blpop", "jobs", "30"])
        }
        for node in 1...3 {
            let isWaiting = try (0..<1000).contains { _ in
                try Program.redisCLI(cluster.port(node), "info", "clients").contains("blocked_clients:1")
            }
            try #require(isWaiting)
        }
        #expect(try Program.kintsugi("space", "drop", "jobs", "--dir", cluster.path).code == 0)
        for waiter in waiters { #expect(try #require(waiter()).output.contains("is dropped")) }
    }
}
