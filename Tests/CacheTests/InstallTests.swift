import Cache
import Replication
import Testing

@Suite struct InstallTests {
    /// A cache with values of each size, in two databases, and a function.
    private static func source() -> CacheMachine {
        let cache = Self.cache()
        for number in 0..<250 { cache.run(ServedCache.command("SET", "plain:\(number)", "\(number)")) }
        cache.run(ServedCache.command("SET", "brief", "x", "PXAT", "4000000000000"))
        cache.run(ServedCache.command("HSET", "hash", "a", "1"))
        let element = [UInt8](repeating: 120, count: 50_000)
        for _ in 0..<30 { cache.run(ServedCache.command([bytes("RPUSH"), bytes("long"), element])) }
        cache.run(CommandCoding.encode(.set, database: 3, [bytes("other"), bytes("database")]))
        let library = "#!lua name=app\nredis.register_function('answer', function() return 42 end)"
        cache.run(ServedCache.command("FUNCTION", "LOAD", library))
        return cache.machine
    }

    private static func cache(_ machine: CacheMachine = .small()) -> ServedCache {
        let cache = ServedCache(machine)
        cache.version = Feature.installs.version
        cache.stateLimit = 1 << 30
        return cache
    }

    /// In canonical form. The last one finishes.
    private static func steps(id: UInt64 = 1, holds: Bool) throws -> [[UInt8]] {
        var writer = InstallWriter(id: id, holds: holds, hasOneDatabase: false)
        writer.removeAll()
        try Self.source().forEachPart { part in
            if case .value(let value) = part { try writer.add(value) }
            if case .function(let code) = part { writer.add(library: code) }
        }
        writer.end()
        let steps = writer.takeSteps() + [try #require(writer.finishingStep)]
        return steps.map { CommandCoding.encode(.install, Array($0.dropFirst())) }
    }

    /// The commands that would make all keys and functions again.
    private static func contents(of machine: CacheMachine) throws -> [[[UInt8]]] {
        var commands: [[[UInt8]]] = []
        try machine.forEachPart { part in
            if case .function(let code) = part { commands.append([code]) }
            guard case .value(let value) = part else { return }
            try value.forEachCommand { commands.append([[UInt8(value.database)]] + $0) }
        }
        return commands
    }

    @Test(arguments: [false, true]) func repeatedStepsPausesAndCheckpointsChangeNothing(holds: Bool) throws {
        let steps = try Self.steps(holds: holds)
        #expect(steps.count > 2)
        let steady = Self.cache()
        var troubled = Self.cache()
        for step in steps.flatMap({ [$0, $0] }) + steps {
            #expect(steady.run(step).reply == "+OK\r\n")
            #expect(troubled.run(step, budget: { _ in 1 }).reply == "+OK\r\n")
            let checkpoint = troubled.machine.wholeCheckpoint()
            #expect(checkpoint == steady.machine.wholeCheckpoint())
            troubled = Self.cache(try .restored(checkpoint))
        }
        #expect(try Self.contents(of: troubled.machine) == Self.contents(of: Self.source()))
    }

    @Test func heldPiecesAreInvisibleAndTakeNothingOfTheQuota() throws {
        let cache = Self.cache()
        cache.stateLimit = 10_000
        let steps = try Self.steps(holds: true)
        for step in steps.dropLast() { #expect(cache.run(step).reply == "+OK\r\n") }
        #expect(cache.run(ServedCache.command("SET", "live", "x")).reply == "+OK\r\n")
        #expect(cache.machine.ask("KEYS", "*") == "*1\r\n$4\r\nlive\r\n")
        #expect(cache.machine.memoryUse.held > 1_500_000)
        cache.run(ServedCache.command("FLUSHALL"))
        #expect(cache.run(steps[steps.count - 1]).reply == "+OK\r\n")
        #expect(cache.machine.memoryUse.held == 0)
        #expect(try Self.contents(of: cache.machine) == Self.contents(of: Self.source()))
    }

    @Test func nothingIsInstalledWithoutAllPiecesOfOneRestore() throws {
        let cache = Self.cache()
        cache.run(ServedCache.command("SET", "live", "x"))
        let (first, second) = (try Self.steps(id: 1, holds: true), try Self.steps(id: 2, holds: true))
        cache.run(first[0])
        for step in first.dropFirst(2) { #expect(cache.run(step).reply.contains("lacks an earlier piece")) }
        for step in first.dropLast() + [second[0]] { #expect(cache.run(step).reply == "+OK\r\n") }
        #expect(cache.run(first[first.count - 1]).reply.contains("has given up this restore"))
        #expect(cache.machine.count == 1)
    }

    @Test func thePiecesOfADeadRestoreAreFreed() throws {
        let cache = Self.cache()
        for step in try Self.steps(holds: true).dropLast() { cache.run(step) }
        var call = Call(index: cache.machine.appliedIndex + 1, time: WallTime(nanoseconds: .seconds(599)))
        cache.machine.advance(&call)
        #expect(cache.machine.contentBytes > 1_500_000)
        call = Call(index: call.index + 1, time: WallTime(nanoseconds: .seconds(601)))
        cache.machine.advance(&call)
        #expect(cache.machine.contentBytes == 0)
        #expect(cache.machine.memoryUse.held == 0)
    }

    @Test func aPieceTakesNoOtherCommandsAndReportsItsFirstError() {
        func step(_ commands: [UInt8]...) -> [UInt8] {
            let zero = [UInt8](repeating: 0, count: 8)
            let piece = CommandCoding.encode(.exec, commands)
            return CommandCoding.encode(.install, [[], [InstallStep.run.rawValue], zero, zero, piece])
        }
        let cache = Self.cache()
        let set = ServedCache.command("SET", "key", "x")
        #expect(cache.run(step(set, ServedCache.command("EVAL", "return 1", "0"))).reply.contains("malformed"))
        #expect(cache.run(step(set, [1])).reply.contains("malformed"))
        cache.version = Feature.meteredScripts.version
        #expect(cache.run(step(set)).reply.contains("malformed"))
        #expect(cache.machine.count == 0)

        cache.version = Feature.installs.version
        let failing = step(set, ServedCache.command("RPUSH", "key", "x"))
        for _ in 0..<2 { #expect(cache.run(failing).reply.hasPrefix("-WRONGTYPE")) }
    }
}
