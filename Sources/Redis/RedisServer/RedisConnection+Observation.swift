import Cache
import Glibc

/// MONITOR, LATENCY and LASTSAVE, as far as they mean something here: clients and tools ask for them at their start.
extension RedisConnection {
    // MARK: MONITOR

    func monitor() {
        guard self.executing == nil else { return self.fail("ERR MONITOR isn't allowed in a transaction") }
        self.server.monitors.insert(self.id)
        self.answer { $0.ok() }
    }

    // MARK: LATENCY

    func latency(_ arguments: RedisArguments) {
        if arguments.isWord(1, "latest") || arguments.isWord(1, "history") {
            self.answer { $0.array(0) }
        } else if arguments.isWord(1, "histogram") {
            self.latencyHistogram(arguments)
        } else if arguments.isWord(1, "reset") {
            self.answer { $0.integer(0) }
        } else if arguments.isWord(1, "doctor") {
            self.answer {
                $0.verbatim(
                    Array("Latencies are not kept here. `kintsugi incidents` tells what clients waited for.\n".utf8))
            }
        } else {
            self.help(Self.latencyHelp)
        }
    }

    /// Each write is on the disks of a majority before it is acknowledged.
    func lastSave() { self.answer { $0.integer(Int64(Glibc.time(nil))) } }

    private static let latencyHelp: [StaticString] = [
        "LATENCY <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "DOCTOR",
        "    Return a human readable latency analysis report.", "HISTORY <event>",
        "    Return time-latency samples for the <event> class.", "LATEST",
        "    Return the latest latency samples for all events.", "RESET [<event> ...]",
        "    Reset latency data of one or more <event> classes.",
        "    (default: reset all data for all event classes)", "HISTOGRAM [COMMAND ...]",
        "    Return a cumulative distribution of latencies in the format of a histogram for the specified command names.",
        "    If no commands are specified then all histograms are replied.", "HELP", "    Prints this help.",
    ]
}

extension RedisServer {
    /// Shows a request to the clients of MONITOR, before it is carried out. Never one with a password in it.
    func show(_ arguments: RedisArguments, of connection: RedisConnection) {
        guard !arguments.mayHoldPassword else { return }
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        let microseconds = "\(1_000_000 + now.tv_nsec / 1000)".dropFirst()
        var line = Array(
            "+\(now.tv_sec).\(microseconds) [\(connection.state.selected) \(connection.remoteAddress)]".utf8)
        for at in 0..<arguments.count {
            line += " \"".utf8
            for byte in arguments[at] { Self.quote(byte, into: &line) }
            line.append(0x22)
        }
        line += "\r\n".utf8
        for id in self.monitors { self.connections[id]?.push(line) }
    }

    private static func quote(_ byte: UInt8, into line: inout [UInt8]) {
        switch byte {
        case 0x22, 0x5c: line += [0x5c, byte]
        case 0x0a: line += "\\n".utf8
        case 0x0d: line += "\\r".utf8
        case 0x09: line += "\\t".utf8
        case 0x07: line += "\\a".utf8
        case 0x08: line += "\\b".utf8
        case 0x20..<0x7f: line.append(byte)
        default:
            let digits = Array("0123456789abcdef".utf8)
            line += [0x5c, 0x78, digits[Int(byte >> 4)], digits[Int(byte & 15)]]
        }
    }
}
