internal import CScripts

/// A script between two of its turns, as other clients of its node see it. Nothing here changes the state.
package struct PausedScript {
    /// What no script comes to.
    package static let mostMilliseconds = KINTSUGI_SCRIPT_MOST_WORK / 1_000_000

    private let machine: CacheMachine
    private let run: ScriptRun

    /// Nil where none has paused.
    package init?(in machine: CacheMachine) {
        guard machine.isPaused, let run = machine.long.script else { return nil }
        self.machine = machine
        self.run = run
    }

    package var isFunction: Bool { if case .script = self.run.kind { false } else { true } }

    /// What it has been charged so far.
    package var work: Int64 { kintsugi_script_all_work(self.run.pointer) }

    /// By its work, not by a clock.
    package var milliseconds: Int64 { self.work / 1_000_000 }

    /// Ends one that runs as a read, which is this node's alone. One in the log runs at every replica, and has to end at the same
    /// step there.
    /// - Returns: whether it ends.
    package func kill() -> Bool {
        self.run.isKilled = self.machine.long.isRead
        return self.run.isKilled
    }

    /// FUNCTION STATS.
    package func statistics(_ reply: inout ReplyBuffer) {
        self.machine.functionStatistics(&reply) { reply in
            guard case .function(let name, let keys, let arguments) = self.run.kind else { return reply.null() }
            var words = [Array("fcall".utf8), name, Array("\(keys)".utf8)]
            arguments.withUnsafeBytes { bytes in
                var at = 0
                while at < bytes.count {
                    let end =
                        at + 4 + Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: UInt32.self)))
                    words.append(Array(bytes[at + 4..<end]))
                    at = end
                }
            }
            reply.map(3)
            reply.bulk("name")
            reply.bulk(name)
            reply.bulk("command")
            reply.array(words.count)
            for word in words { reply.bulk(word) }
            reply.bulk("duration_ms")
            reply.integer(self.milliseconds)
        }
    }
}
