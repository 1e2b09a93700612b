import Formats
import Glibc
package import Journal
import Node
import Platform
import PostgresFailover
import PostgresRelay
package import Replication

/// Carries a space of kind `postgres` into the cluster that `kintsugi recover` makes.
package struct PostgresSalvage {
    /// The survivor whose copy is taken.
    package let source: String
    /// The copy has a corrupt page, and no survivor has a sound one.
    package private(set) var isDamaged: Bool
    /// A survivor has later WAL, behind a corrupt record or in a damaged copy.
    package private(set) var leavesWAL = false
    private let group: GroupID
    private let copy: CopyDirectory
    let end: WALPosition

    package var walEnd: UInt64 { self.end.lsn }

    /// Chooses the sound copy with the most WAL. Nil if no survivor has a copy that could start.
    package init?(_ group: GroupID, among survivors: [Survivor]) {
        let copies = survivors.map { CopyDirectory(of: group, in: $0.path + "/postgres") }
        let locks = copies.compactMap { try? Self.lock($0) }
        defer { for lock in locks { close(lock) } }
        let candidates = survivors.compactMap { PostgresSalvage(group, at: $0.path) }.sorted { $0.end > $1.end }
        guard let longest = candidates.first else { return nil }
        let sound = candidates.first { !$0.isDamaged && !$0.copy.hasCorruptPage(afterReplayTo: $0.end.lsn) }
        let best = sound ?? longest
        self = best
        self.isDamaged = sound == nil
        self.leavesWAL = best.end < longest.end || copies.contains { $0.hasRecord(beyond: best.end) }
    }

    init?(_ group: GroupID, at path: String) {
        let copy = CopyDirectory(of: group, in: path + "/postgres")
        guard copy.has("data/global/pg_control"), !copy.has(.rewinding), let end = copy.storedEnd else {
            return nil
        }
        self.source = path
        self.isDamaged = copy.has(.damaged)
        self.group = group
        self.copy = copy
        self.end = end
    }

    /// Makes the new node the space's only holder.
    func appoint(in draft: inout Salvage.Draft) throws {
        let machine = FailoverMachine()
        try draft.replay(self.group, into: machine)
        let commands = try self.takeOver(machine.record, by: Int(draft.identity.node.rawValue))
        draft.decisions[self.group] = commands.map(FailoverMachine.encode)
    }

    /// Also copies the data.
    package func complete(_ draft: inout Salvage.Draft) throws {
        try self.appoint(in: &draft)

        let lock = try Self.lock(self.copy)
        defer { close(lock) }
        let target = CopyDirectory(of: self.group, in: draft.path + "/postgres")
        close(try target.lock { false })
        try Self.copyTree(self.copy.data, to: target.data)
        if self.copy.has(.damaged) { try target.set(.damaged) }
        try Files.syncDirectory(target.path)
    }

    /// The steps of `space recover`. The node then finds itself appointed in an earlier run, and begins a term of its own.
    private func takeOver(_ old: FailoverRecord, by node: Int) throws -> [FailoverCommand] {
        var record = old
        var commands: [FailoverCommand] = []
        func add(_ command: FailoverCommand) { if record.apply(command) { commands.append(command) } }
        // No node has this number, so the record appoints none by itself.
        let nobody = 0
        add(.depose(term: record.term))
        // The copy may be from the other side of an upgrade.
        if let recorded = record.specification, let version = self.copy.version(of: "data"), version != recorded.version
        {
            var actual = recorded
            actual.version = version
            add(.alter(from: recorded, to: actual))
        }
        // The first report only opens a later term if the data is ahead of the record.
        for _ in 0..<2 where record.fenced[node] != self.end {
            add(.fenced(term: record.term, node: node, end: self.end, awaited: [nobody]))
        }
        add(.recover(term: record.term, node: node))
        guard record.holders == [node] else { throw Failure("the copy in \(self.copy.path) cannot take over") }
        return commands
    }

    /// PostgreSQL outlives a killed node for a moment.
    private static func lock(_ copy: CopyDirectory) throws -> Int32 {
        let descriptor = try Files.open(copy.path, O_RDONLY | O_DIRECTORY)
        let keepWaiting = within(.seconds(10))
        while flock(descriptor, LOCK_SH | LOCK_NB) != 0 {
            usleep(20_000)
            if keepWaiting() { continue }
            close(descriptor)
            throw Failure("a PostgreSQL process still uses \(copy.path)")
        }
        return descriptor
    }

    private static func copyTree(_ source: String, to target: String) throws {
        var status = stat()
        guard lstat(source, &status) == 0 else { throw Failure(call: "stat \(source)") }
        switch status.st_mode & S_IFMT {
        case S_IFREG: try Salvage.copy(source, to: target)
        case S_IFDIR:
            try Files.makeDirectory(target)
            for name in try Files.names(in: source) { try Self.copyTree("\(source)/\(name)", to: "\(target)/\(name)") }
            try Files.syncDirectory(target)
        default: throw Failure("\(source) is neither a file nor a directory")
        }
        guard lchown(target, ChildProcess.user.id, ChildProcess.user.group) == 0 else {
            throw Failure(call: "chown \(target)")
        }
    }
}
