import Foundation
import Testing

/// `KINTSUGI …` and `INFO events`, as a Redis client uses them.
@Suite(.serialized)
struct AdministrationTests {
    @Test func pipelinedRepliesComeInTheOrderOfTheirRequests() throws {
        let cluster = try TestCluster(nodes: 1)
        let script = """
            import json, redis, sys
            pipe = redis.Redis(port=int(sys.argv[1]), decode_responses=True).pipeline(transaction=False)
            for command in ["INCRBY n 7", "KINTSUGI STATUS", "KINTSUGI SPACE LIST", "KINTSUGI RESUME", "KINTSUGI FILES DF", "INCRBY n 1"]:
                pipe.execute_command(*command.split())
            for reply in pipe.execute():
                print(reply if isinstance(reply, int) else max(json.loads(reply)))
            """
        let outcome = try Program.run(Program.python, ["-c", script, "\(cluster.port(1))"])
        #expect(outcome.output == "7\nunserved\nspaces\nresumes\nspaces\n8\n", "\(outcome.errors)")
    }

    @Test func eventsAreCounted() throws {
        let cluster = try TestCluster()
        func count(_ name: String) throws -> Int {
            let lines = try Program.redisCLI(cluster.port(1), "info", "events").components(separatedBy: "\r\n")
            return try #require(lines.first { $0.hasPrefix(name + ":") }.flatMap { Int($0.dropFirst(name.count + 1)) })
        }
        _ = try cluster.leader()
        let before = try count("peers_suspected")
        try cluster.kill(3)
        try until("the suspicion") { try count("peers_suspected") > before }
        #expect(try count("disk_failures") == 0)
    }
}
