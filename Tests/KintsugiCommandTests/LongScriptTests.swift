import Foundation
import Testing

/// Scripts that do not end, with real processes.
struct LongScriptTests {
    @Test(
        "a script that never ends holds up one node, and is killed there; one that has written is in the log, and is not"
    )
    func endless() throws {
        let cluster = try TestCluster(environment: TestCluster.patient)
        let script = """
            import concurrent.futures, redis, socket, sys
            own, other = (redis.Redis(port=int(port), socket_timeout=60) for port in sys.argv[1:])
            beside = concurrent.futures.ThreadPoolExecutor(1).submit
            def said(ask, *words):
                try: return ask(*words)
                except redis.ResponseError as error: return str(error)
            def begin(*words):
                running = beside(said, own.execute_command, *words)
                while said(own.ping) is True: assert not running.done(), running.result()
                return running
            own.config_set("busy-reply-threshold", 1)
            loop = "while true do pcall(redis.call, 'ping') end"
            own.function_load(f"#!lua name=l\\nredis.register_function('f', function() {loop} end)")
            for words, kind in (("EVAL", loop, 0), "SCRIPT"), (("FCALL", "f", 1, "k", "a"), "FUNCTION"):
                running = begin(*words)
                assert other.incr(kind) == 1 and said(own.get, kind).startswith("BUSY")
                if kind == "FUNCTION": assert own.function_stats()[1][3] == [b"fcall", b"f", b"1", b"k", b"a"]
                assert own.execute_command(kind, "KILL")
                assert "killed by user" in running.result() and own.get(kind) == b"1"
            # What is tried first is done once, and in its place.
            order = own.pipeline(False).rpush("l", 1).eval("return redis.call('rpush', 'l', 2)", 0).rpush("l", 3)
            assert order.eval("return redis.call('lrange', 'l', 0, -1)", 0).execute() == [1, 2, 3, [b"1", b"2", b"3"]]
            with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as hasty:
                hasty.sendall(b'EVAL "return 1" 0\\r\\nEVAL "return 2" 0\\r\\nEVAL "return 3" 0\\r\\nRPUSH hasty 1\\r\\n')
            assert other.blpop("hasty", 20)
            running = begin("EVAL", "redis.call('set', 'written', 1) while true do end", 0)
            assert said(own.script_kill).startswith("UNKILLABLE")
            assert "was ended" in running.result(), running.result()
            assert other.get("written") is None
            """
        let leader = try cluster.leader()
        let ports = [leader % 3 + 1, leader].map { "\(cluster.port($0))" }
        let outcome = try Program.run(Program.python, ["-c", script] + ports, seconds: 120)
        #expect(outcome.code == 0, "\(outcome.errors)")
    }
}
