import ArgumentParser
import Bench
import Client
import Glibc
import LocalCluster
import Terminal

struct BenchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench",
        abstract: "Benchmark any server that speaks the Redis protocol.",
        discussion: """
            Closed loop: each connection waits for the replies of a pipeline before it sends the next.
              kintsugi bench --connect 127.0.0.1:7001 --op set --connections 64
              kintsugi bench --connect 127.0.0.1:7001,127.0.0.1:7002 --op mixed \\
                --read-share 0.9 --pipeline 16
            With --failover: writers reconnect to another address, and report the longest time \
            without an acknowledgement. Kill the leader meanwhile:
              kintsugi bench --failover \\
                --connect 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 --duration 30
            """)

    @Option(
        help: ArgumentHelp("Addresses, separated by commas; connections are spread over them.", valueName: "host:port"))
    var connect: String
    @Option(help: "set, get, incr, or mixed (see --read-share).") var op: BenchOptions.Operation = .set
    @Option(help: "How many connections. Default: 64; 8 with --failover.") var connections: Int?
    @Option(help: "Requests that a connection sends together.") var pipeline = 1
    @Option(help: ArgumentHelp("Size of a value.", valueName: "bytes")) var valueSize = 100
    @Option(help: "How many keys are used, of 16 bytes each.") var keys = 1_000_000
    @Option(help: ArgumentHelp("The fraction of GETs in a mixed load.", valueName: "0...1")) var readShare = 0.9
    @Option(help: ArgumentHelp("How long to measure.", valueName: "seconds")) var duration = 10.0
    @Option(help: "How many operations to measure, instead of a time.") var requests: Int?
    @Option(help: ArgumentHelp("How long to run before measuring.", valueName: "seconds")) var warmUp = 1.0
    @Option(help: "Load this many keys first.") var preload = 0
    @Option(help: ArgumentHelp("Follow each write by WAIT n.", valueName: "n")) var wait = 0
    @Option(help: "Threads of the generator.") var threads = 1
    @Option(help: "Seeds the choice of keys.") var seed: UInt64 = 1
    @Option(help: ArgumentHelp("A file that holds the password.", valueName: "file")) var passwordFile: String?
    @OptionGroup var trust: TrustOptions
    @Option(
        help: ArgumentHelp(
            "Databases or spaces by their numbers, as 16 or 16-115: connections select them in turn.",
            valueName: "numbers"))
    var databases: String?
    @Flag(help: "Write through failovers, and report the longest write downtime.") var failover = false
    @Option(
        help: ArgumentHelp(
            "With --failover: a file for the downtimes, one per line; - is standard output.", valueName: "file"))
    var gaps: String?
    @Option(help: ArgumentHelp("With --failover: downtimes shorter than this are not listed.", valueName: "ms"))
    var gapLimit = 5.0
    @Flag(help: "Print one JSON object.") var json = false

    func run() throws {
        var options = BenchOptions(addresses: self.connect.split(separator: ",").map(String.init))
        options.operation = self.op
        options.connections = self.connections ?? (self.failover ? 8 : 64)
        options.pipeline = self.pipeline
        options.valueSize = self.valueSize
        options.keys = self.keys
        options.readShare = self.readShare
        options.seconds = self.duration
        options.requests = self.requests
        options.warmUp = self.warmUp
        options.preload = self.preload
        options.wait = self.wait
        options.threads = self.threads
        options.seed = self.seed
        if let databases {
            let ends = databases.split(separator: "-", omittingEmptySubsequences: false).map { Int($0) ?? -1 }
            guard (1...2).contains(ends.count), ends[0] >= 0, ends.last! >= ends[0], ends.last! < 1 << 20 else {
                throw ValidationError("--databases takes a number, or the first and the last of several: 16-115.")
            }
            options.databases = ends[0]...ends.last!
        }
        options.gapMilliseconds = self.gapLimit
        options.gapsPath = self.gaps
        options.stopsAtSignals = true
        if let passwordFile {
            guard let text = LocalCluster.read(passwordFile) else {
                throw CommandFailure.configuration("The password file \(passwordFile) cannot be read.")
            }
            options.password = Access.password(inFile: text)
        }
        options.tls = try self.trust.chosen()?.context
        let isTerminal = isatty(2) != 0
        func progress(_ now: BenchProgress) {
            if isTerminal { fputs("\r\u{1b}[K\(now.text)") } else { note(now.text) }
        }
        do {
            if self.failover {
                let result = try Bench.failover(options, progress: progress)
                self.show(result.json, result.text, clear: isTerminal)
            } else {
                let result = try Bench.run(options, progress: progress)
                self.show(result.json, result.text, clear: isTerminal)
            }
        } catch {
            throw CommandFailure(code: error.exitCode, message: error.description)
        }
    }

    private func fputs(_ text: String) {
        var bytes = Array(text.utf8)
        _ = write(2, &bytes, bytes.count)
    }

    private func show(_ json: String, _ text: String, clear: Bool) {
        if clear { self.fputs("\r\u{1b}[K") }
        print(self.json ? json : text)
    }
}

extension BenchOptions.Operation: ExpressibleByArgument {}
