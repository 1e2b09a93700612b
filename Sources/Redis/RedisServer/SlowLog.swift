import Cache
import DequeModule
import Glibc

/// Commands of this node's clients that took long, the newest first: SLOWLOG.
struct SlowLog {
    enum Command {
        case words([[UInt8]])
        case request(CommandID, TimedRequests.KeptArguments)

        var shown: [[UInt8]] {
            switch self {
            case .words(let words): words
            case .request(let id, let arguments):
                [CommandTable.spec(id).name.withUTF8Buffer { Array($0) }] + arguments.shown
            }
        }
    }

    struct Entry {
        var id: Int64
        var at: Int64
        var microseconds: Int64
        var command: Command
        var address: String
        var name: [UInt8]
    }

    private(set) var entries: Deque<Entry> = []
    private var nextID: Int64 = 0
    var maxLength = 128 { didSet { self.trim() } }

    mutating func add(_ command: Command, microseconds: UInt64, of connection: RedisConnection) {
        self.entries.prepend(
            Entry(
                id: self.nextID, at: Int64(Glibc.time(nil)), microseconds: Int64(clamping: microseconds),
                command: command,
                address: connection.remoteAddress, name: connection.state.name))
        self.nextID += 1
        self.trim()
    }

    mutating func reset() { self.entries = [] }

    private mutating func trim() {
        if self.entries.count > self.maxLength { self.entries.removeLast(self.entries.count - self.maxLength) }
    }
}

extension RedisConnection {
    func slowLog(_ arguments: RedisArguments) {
        if arguments.isWord(1, "get") {
            guard arguments.count <= 3 else { return self.fail("ERR syntax error") }
            var count = 10
            if arguments.count == 3 {
                let text: StaticString = "ERR count should be greater than or equal to -1"
                guard let given = self.number(arguments[2], in: -1...Int64.max, text, outOfRange: text) else { return }
                count = given < 0 ? .max : Int(given)
            }
            let entries = self.server.slowLog.entries.prefix(count)
            self.answer { reply in
                reply.array(entries.count)
                for entry in entries {
                    reply.array(6)
                    reply.integer(entry.id)
                    reply.integer(entry.at)
                    reply.integer(entry.microseconds)
                    let words = entry.command.shown
                    reply.array(words.count)
                    for word in words { reply.bulk(word) }
                    reply.bulk(Array(entry.address.utf8))
                    reply.bulk(entry.name)
                }
            }
        } else if arguments.isWord(1, "len") {
            self.answer { $0.integer(Int64(self.server.slowLog.entries.count)) }
        } else if arguments.isWord(1, "reset") {
            self.server.slowLog.reset()
            self.answer { $0.ok() }
        } else {
            self.help(Self.slowLogHelp)
        }
    }

    private static let slowLogHelp: [StaticString] = [
        "SLOWLOG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "GET [<count>]",
        "    Return top <count> entries from the slowlog (default: 10, -1 mean all).", "    Entries are made of:",
        "    id, timestamp, time in microseconds, arguments array, client IP and port,", "    client name", "LEN",
        "    Return the length of the slowlog.", "RESET", "    Reset the slowlog.", "HELP", "    Prints this help.",
    ]

    // MARK: INFO and LATENCY

    var commandLines: [String] {
        self.server.statistics.used.map { name, command in
            let microseconds = command.nanoseconds / 1000
            let hundredths = command.calls == 0 ? 0 : command.nanoseconds / 10 / command.calls
            let digits = "\(100 + hundredths % 100)".dropFirst()
            return
                "cmdstat_\(name):calls=\(command.calls),usec=\(microseconds),usec_per_call=\(hundredths / 100).\(digits),"
                + "rejected_calls=\(command.rejected),failed_calls=\(command.failed)"
        }
    }

    /// Percentiles as Redis gives them, to the next power of two: what lies below it is counted together.
    var latencyLines: [String] {
        self.server.waits.used.filter { $0.1.calls > 0 }.map { name, command in
            let shown = [("p50", 0.5), ("p99", 0.99), ("p99.9", 0.999)].map { label, part in
                var missing = Double(command.calls) * part
                let bucket = command.buckets.indices.first { at in
                    missing -= Double(command.buckets[at])
                    return missing <= 0
                }
                return "\(label)=\(Self.decimals(Double(1024 << (bucket ?? 0)) / 1000, 3))"
            }
            return "latency_percentiles_usec_\(name):\(shown.joined(separator: ","))"
        }
    }

    var errorLines: [String] {
        self.server.statistics.errors.map { "errorstat_\(String(decoding: $0.key, as: UTF8.self)):count=\($0.value)" }
            .sorted()
    }

    /// LATENCY HISTOGRAM: of each command how many calls took no more than so many microseconds.
    func latencyHistogram(_ arguments: RedisArguments) {
        let asked = (2..<arguments.count).map { arguments.text($0).lowercased() }
        let shown = self.server.waits.used.filter { $0.1.calls > 0 && (asked.isEmpty || asked.contains($0.name)) }
        self.answer { reply in
            reply.map(shown.count)
            for (name, command) in shown {
                let used = command.buckets.indices.filter { command.buckets[$0] > 0 }
                reply.bulk(Array(name.utf8))
                reply.map(2)
                reply.bulk("calls")
                reply.integer(Int64(command.calls))
                reply.bulk("histogram_usec")
                reply.map(used.count)
                var count: Int64 = 0
                for at in used {
                    count += Int64(command.buckets[at])
                    reply.integer(Int64((1024 << at) / 1000))
                    reply.integer(count)
                }
            }
        }
    }
}
