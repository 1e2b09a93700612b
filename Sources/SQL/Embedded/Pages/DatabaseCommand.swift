package import Formats
import Replication

/// What a process that runs SQL says to the group of a database.
package struct DatabaseCommand {
    package enum Action: UInt8, Sendable {
        /// Wants the lane.
        case ask = 1
        /// Gives it to the next in line.
        case release
        /// The holder is at work on a transaction, and others wait.
        case keep
        /// The holder of this tenure gives no sign: who waits goes on.
        case seize
        /// Changes of an entry that is larger than a command: its `commit` carries them out.
        case part
        case commit
        case commitAndRelease
        /// Concerns advisory locks, and needs no lane: an `AdvisoryLocks.Command`.
        case lock
        /// Says something to those who listen: `Notices`.
        case notify
        /// Replaces the `Reservation`. From version 7 of entries on, as is the next.
        case reserve
        /// As `release`, where the pages have every number that was drawn: the reservation ends too.
        case releaseReserved
    }

    /// The first version of entries that has this command.
    var firstVersion: UInt16 {
        self.action == .reserve || self.action == .releaseReserved ? Feature.reservedSequences.version : 0
    }

    /// What a `part` or a commit was made of. A late one that does not fit what is there changes nothing.
    package struct Basis: Equatable, Sendable {
        /// Commits in this tenure before it.
        package var commits: UInt64 = 0
        /// Tells the parts of one commit from those of another, which was given up.
        package var id: UInt64 = 0
        /// Parts before this command.
        package var parts: UInt32 = 0
        /// See `DatabaseState.stamp`.
        package var stamp: UInt64 = 0

        package init(commits: UInt64 = 0, id: UInt64 = 0, parts: UInt32 = 0, stamp: UInt64 = 0) {
            self.stamp = stamp
            self.commits = commits
            self.id = id
            self.parts = parts
        }
    }

    package var action: Action
    package var writer: Lane.Writer
    package var tenure: UInt64
    package var basis: Basis
    /// What a commit's transactions did, for people. No state depends on it.
    package var rows = UnsafeRawBufferPointer(start: nil, count: 0)
    package var changes: UnsafeRawBufferPointer

    /// Added to the action where a stamp and rows follow the rest of the basis: from version 5 of entries on.
    package static let hasStamp: UInt8 = 0x80

    package static func encode(
        _ action: Action, by writer: Lane.Writer, tenure: UInt64, basis: Basis = Basis(), rows: [UInt8] = [],
        changes: [UInt8] = []
    ) -> [UInt8] {
        let hasStamp = basis.stamp != 0 || !rows.isEmpty
        var out: [UInt8] = []
        out.reserveCapacity(rows.count + changes.count + 53)
        out.append(action.rawValue | (hasStamp ? Self.hasStamp : 0))
        writer.encode(to: &out)
        out.append(littleEndian: tenure)
        out.append(littleEndian: basis.commits)
        out.append(littleEndian: basis.id)
        out.append(littleEndian: basis.parts)
        if hasStamp {
            out.append(littleEndian: basis.stamp)
            out.append(littleEndian: UInt32(rows.count))
            out.append(contentsOf: rows)
        }
        out.append(contentsOf: changes)
        return out
    }

    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let kind = try reader.read(UInt8.self)
        guard let action = Action(rawValue: kind & ~Self.hasStamp) else {
            throw MalformedBytes("a command of kind \(kind)")
        }
        self.action = action
        self.writer = try Lane.Writer(&reader)
        self.tenure = try reader.read(UInt64.self)
        self.basis = Basis(
            commits: try reader.read(UInt64.self), id: try reader.read(UInt64.self),
            parts: try reader.read(UInt32.self))
        if kind & Self.hasStamp != 0 {
            self.basis.stamp = try reader.read(UInt64.self)
            self.rows = try reader.take(Int(try reader.read(UInt32.self)))
        }
        self.changes = try reader.take(reader.remaining)
    }
}

/// The answer to a `DatabaseCommand`: whether it took effect, and how far its writer has come.
package struct DatabaseReply: Equatable, Sendable {
    package enum Status: UInt8, Sendable {
        case done
        /// What the command builds on is not there (any more): it changed nothing.
        case over
        /// It does not parse, or is larger than anything a process sends: it changed nothing.
        case refused
    }

    package var status: Status
    /// The writer's last tenure, 0 where it has none, and its commits.
    package var tenure: UInt64
    package var commits: UInt64

    package init(status: Status, record: Lane.Record?) {
        self.status = status
        self.tenure = record?.tenure ?? 0
        self.commits = record?.commits ?? 0
    }

    package func encode(to out: inout [UInt8]) {
        out.append(self.status.rawValue)
        out.append(littleEndian: self.tenure)
        out.append(littleEndian: self.commits)
    }

    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard let status = Status(rawValue: try reader.read(UInt8.self)) else { throw MalformedBytes("a reply") }
        self.status = status
        self.tenure = try reader.read(UInt64.self)
        self.commits = try reader.read(UInt64.self)
    }
}
