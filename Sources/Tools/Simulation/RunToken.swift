import Replication

/// A run in one word that a shell passes on untouched: the seed, and what differs from the defaults, for example
/// `7+nodes=5+faults=power-cut,pause+keep=3,8`. Whoever has the word has the run.
extension SimulationOptions {
    package var token: String {
        var defaults = SimulationOptions(seed: self.seed)
        var token = "\(self.seed)"
        if let bug {
            defaults.plant(bug)
            token += "+planted=\(bug.rawValue)"
        }
        if self.nodes != defaults.nodes { token += "+nodes=\(self.nodes)" }
        if self.strategy != defaults.strategy { token += "+strategy=\(self.strategy.name)" }
        if self.reads != defaults.reads { token += "+reads=\(self.reads.name)" }
        if self.faultTime != defaults.faultTime { token += "+ticks=\(self.ticks)" }
        if self.workload != defaults.workload { token += "+workload=\(self.workload.rawValue)" }
        if self.faults != defaults.faults { token += "+faults=\(self.faults)" }
        if let archive, archive != defaults.archive { token += "+archive=\(archive.rawValue)" }
        if let keptFaults { token += "+keep=\(keptFaults.sorted().map(String.init).joined(separator: ","))" }
        if self.noise != 0 { token += "+noise=\(self.noise)" }
        return token
    }

    package init(token: String) throws(UnreadableOption) {
        var parts = token.split(separator: "+", omittingEmptySubsequences: false)[...]
        guard let seed = parts.popFirst().flatMap({ UInt64($0) }) else {
            throw UnreadableOption("'\(token)' is no seed: give a number, or the word that a run printed.")
        }
        self.init(seed: seed)
        // What a bug brings along is what the rest changes.
        for part in parts where part.hasPrefix("planted=") { try self.setBug(String(part.dropFirst("planted=".count))) }
        for part in parts { try self.set(part, of: token) }
    }

    private mutating func set(_ part: Substring, of token: String) throws(UnreadableOption) {
        let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard pair.count == 2 else { throw UnreadableOption("'\(part)' in '\(token)' is no NAME=VALUE.") }
        let value = String(pair[1])
        switch pair[0] {
        case "nodes": try self.setNodes(value)
        case "strategy": try self.setStrategy(value)
        case "reads": try self.setReads(value)
        case "ticks": try self.setTicks(value)
        case "workload": try self.setWorkload(value)
        case "planted": break
        case "faults": self.faults = try FaultModel(parsing: value)
        case "archive": try self.setArchive(value)
        case "keep": try self.setKeptFaults(value)
        case "noise": self.noise = try Self.number(value, "noise", 0...UInt64.max)
        default: throw UnreadableOption("'\(pair[0])' in '\(token)' is not known.")
        }
    }

    // MARK: Words to options

    package mutating func setNodes(_ text: String) throws(UnreadableOption) {
        self.nodes = Int(try Self.number(text, "nodes", 1...7))
    }

    package mutating func setStrategy(_ text: String) throws(UnreadableOption) {
        guard let strategy = Strategy(name: text) else {
            throw UnreadableOption(
                "There is no strategy '\(text)': \(Strategy.allCases.map(\.name).joined(separator: ", ")).")
        }
        self.strategy = strategy
    }

    package mutating func setReads(_ text: String) throws(UnreadableOption) {
        guard let reads = ReadMode(name: text) else {
            throw UnreadableOption("reads: '\(text)' is not quorum or lease.")
        }
        self.reads = reads
    }

    /// An hour of simulated time would be 180,000.
    package mutating func setTicks(_ text: String) throws(UnreadableOption) {
        self.ticks = try Self.number(text, "ticks", 1...100_000_000)
    }

    package mutating func setWorkload(_ text: String) throws(UnreadableOption) {
        guard let workload = Workload(rawValue: text) else {
            throw UnreadableOption(
                "There is no workload '\(text)': \(Workload.allCases.map(\.rawValue).joined(separator: ", ")).")
        }
        self.workload = workload
    }

    /// The bug, and what it shows under.
    package mutating func setBug(_ text: String) throws(UnreadableOption) {
        guard let bug = PlantedBug(rawValue: text) else {
            throw UnreadableOption(
                "There is no planted bug '\(text)': \(PlantedBug.allCases.map(\.rawValue).joined(separator: ", ")).")
        }
        self.plant(bug)
    }

    package mutating func plant(_ bug: PlantedBug) {
        self.bug = bug
        for part in bug.conditions {
            do { try self.set(part[...], of: bug.rawValue) } catch { fatalError(error.description) }
        }
    }

    private mutating func setArchive(_ text: String) throws(UnreadableOption) {
        guard let scenario = ArchiveScenario(rawValue: text) else {
            throw UnreadableOption(
                "There is no archive '\(text)': \(ArchiveScenario.allCases.map(\.rawValue).joined(separator: ", ")).")
        }
        self.archive = scenario
    }

    private mutating func setKeptFaults(_ text: String) throws(UnreadableOption) {
        var kept: Set<Int> = []
        for word in text.split(separator: ",") {
            guard let number = Int(word), number >= 0 else { throw UnreadableOption("keep: '\(word)' is no number.") }
            kept.insert(number)
        }
        self.keptFaults = kept
    }

    private static func number(
        _ text: String, _ name: String, _ range: ClosedRange<UInt64>
    ) throws(UnreadableOption) -> UInt64 {
        guard let number = UInt64(text), range.contains(number) else {
            throw UnreadableOption("\(name): '\(text)' is no number from \(range.lowerBound) to \(range.upperBound).")
        }
        return number
    }
}

/// A word of the command line that means nothing, and what would.
package struct UnreadableOption: Error, CustomStringConvertible {
    package var description: String

    init(_ description: String) { self.description = description }
}
