import AdminAPI
package import Replication

/// Keeps a `FailoverRecord` in the space's group. A command is answered with one byte, which is 1 if it took effect.
/// Any read is answered with the term, which is how a primary confirms its term (rule 6).
package final class FailoverMachine: StateMachine {
    package struct Malformed: Error {}

    package private(set) var record = FailoverRecord()
    private let onChange: () -> Void
    private var checkpoint: ArraySlice<UInt8> = []
    private var restoring: [UInt8] = []

    package init(onChange: @escaping () -> Void = {}) { self.onChange = onChange }

    package static func encode(_ command: FailoverCommand) -> [UInt8] { AdminJSON.encode(command) }
    package static func reply(forTerm term: Int) -> [UInt8] { withUnsafeBytes(of: term.littleEndian) { Array($0) } }

    package func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        // A command that cannot be decoded takes no effect. It is in the log, so a trap would stop every replica.
        var command = AdminJSON.decode(FailoverCommand.self, from: String(decoding: command, as: UTF8.self))
        // The entry's version decides what a command does, so that old and new programs compute the same record.
        if call.version >= Feature.sickPostgres.version { self.record.knowsSickness = true }
        // An older program cannot decode an upgrade, so in an entry of its version no replica may carry one out.
        if case .upgrade = command, call.version < Feature.postgresUpgrades.version { command = nil }
        if case .report(let node, let report) = command, call.version < Feature.ledgerFacts.version {
            command = .report(node: node, report: report.forVersion8)
        }
        let ranksEquals = call.version >= Feature.rankedWitnesses.version
        let tookEffect = command.map { self.record.apply($0, ranksEquals: ranksEquals) } ?? false
        call.reply.append(tookEffect ? 1 : 0)
        if tookEffect { self.onChange() }
        return .done
    }

    package func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        call.reply += Self.reply(forTerm: self.record.term)
        return .done
    }

    /// No command counts as growth, so that a failover goes on when memory or disks are full.
    package func growth(by command: UnsafeRawBufferPointer) -> Int { 0 }
    package func freesDisk(_ command: UnsafeRawBufferPointer) -> Bool { true }

    package func needs(_ member: MemberID) -> Bool { self.record.keeps(Int(member.node.rawValue)) }

    package func beginCheckpoint() { self.checkpoint = AdminJSON.encode(self.record)[...] }

    package func nextBlock(maxBytes: Int) -> CheckpointBlock {
        let block = self.checkpoint.prefix(maxBytes)
        self.checkpoint.removeFirst(block.count)
        return CheckpointBlock(Array(block), isLast: self.checkpoint.isEmpty)
    }

    package func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        self.restoring += block
        // The record is one JSON document, which can be decoded only when all its blocks have arrived.
        guard isLast else { return }
        guard let record = AdminJSON.decode(FailoverRecord.self, from: String(decoding: self.restoring, as: UTF8.self))
        else { throw Malformed() }
        self.record = record
        self.restoring = []
    }
}
