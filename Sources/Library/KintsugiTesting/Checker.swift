import Replication

/// Remembers the first result of each step of the log, and compares every replica and every replay with it.
final class Checker {
    /// Commands that share an entry differ in their random number.
    private struct CommandID: Hashable {
        var index: LogIndex
        var random: UInt64
    }

    var report = Simulator.Report()
    private let seed: UInt64
    private var failure: Simulator.Failure?
    private var replies: [CommandID: [UInt8]] = [:]
    private var states: [LogIndex: [UInt8]] = [:]

    init(seed: UInt64) { self.seed = seed }

    /// Keeps only the first failure, because later ones follow from it.
    func fail(_ kind: Simulator.Failure.Kind, _ detail: String) {
        self.failure = self.failure ?? Simulator.Failure(kind: kind, seed: self.seed, detail: detail)
    }

    func check() throws { if let failure { throw failure } }

    func compare(replyOf call: Call, after step: String) {
        let id = CommandID(index: call.index, random: call.random)
        guard let other = self.replies.updateValue(call.reply, forKey: id), other != call.reply else { return }
        self.fail(.repliesDiffer, "entry \(call.index), \(step): \(Self.difference(other, call.reply))")
    }

    func compare(state: [UInt8], at index: LogIndex, after step: String) {
        guard let other = self.states.updateValue(state, forKey: index), other != state else { return }
        self.fail(.statesDiffer, "entry \(index), after \(step): \(Self.difference(other, state))")
    }

    private static func difference(_ first: [UInt8], _ second: [UInt8]) -> String {
        let start = max(0, zip(first, second).prefix { $0 == $1 }.count - 40)
        return "from byte \(start), \(self.excerpt(first[start...])) and \(self.excerpt(second[start...]))"
    }

    static func excerpt(_ bytes: some Collection<UInt8>) -> String {
        String(validating: bytes.prefix(120), as: UTF8.self)?.debugDescription ?? "\(Array(bytes.prefix(120)))"
    }
}
