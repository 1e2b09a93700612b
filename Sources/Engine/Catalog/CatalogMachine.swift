package import Replication

/// The state of the system group: the cluster's nodes, spaces with their groups, and the ledger of incidents.
package final class CatalogMachine: StateMachine, DigestedState {
    /// The newest that are kept: everywhere the same, but in tests.
    private let maxIncidents: Int
    package internal(set) var ledger = Ledger()
    /// What the ledger had before it took facts. Oldest first.
    package private(set) var legacy: [LegacyRecord] = []
    /// Number of the first in `legacy`, counted from the cluster's birth.
    private(set) var firstNumber: UInt64 = 1
    private let hashKey: HashKey
    /// Incarnations in whose place others have come, and those of nodes that were removed, in that order.
    package private(set) var retired: [MemberID] = [] { didSet { self.changes += 1 } }
    package private(set) var spaces = SpaceTable() { didSet { self.changes += 1 } }
    package private(set) var register = NodeRegister(founders: []) { didSet { self.changes += 1 } }
    /// The version that all nodes' programs know. It never goes back.
    package private(set) var version = CatalogMachine.firstVersion
    /// The last one before nodes agreed on any.
    package static let firstVersion: UInt16 = 2
    /// What the reply to an accepted command begins with.
    private static let done: [UInt8] = [1]
    /// Counts changes of `spaces`, `register`, `retired` and `crashes` here: no part of the state.
    package private(set) var changes: UInt64 = 0
    /// Of the groups that do not vote.
    package private(set) var records = GroupRecords()
    /// What changes of primary have cut off.
    package private(set) var tails = TailLedger()
    package internal(set) var accounts = AccountRecords()
    package internal(set) var backups = BackupRecord()
    package internal(set) var layout = Layout()
    package internal(set) var crashes = CrashLedger() { didSet { self.changes += 1 } }
    /// The checkpoint under way, and how much of it has been handed on.
    private var checkpoint: (bytes: [UInt8], offset: Int) = ([], 0)
    /// What came of a checkpoint that is read back.
    private var restoring: [UInt8] = []

    package init(hashKey: HashKey, maxIncidents: Int = 10_000) {
        self.hashKey = hashKey
        self.maxIncidents = maxIncidents
    }

    /// - Parameters:
    ///   - strategy: of the space `default`, since the cluster's birth.
    ///   - founders: the cluster's first nodes, who hold it.
    package convenience init(
        hashKey: HashKey, strategy: Strategy, maxLag: MaxLag = MaxLag(), founders: [MemberID]
    ) {
        self.init(hashKey: hashKey)
        self.register = NodeRegister(founders: founders)
        guard strategy.isAppointed else { return }
        self.spaces = SpaceTable(strategy: strategy, maxLag: maxLag)
        self.records[.default] = GroupRecord(
            strategy: strategy, era: 1, copies: founders, minCopies: (founders.count + 1) / 2)
    }

    package func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        guard let opcode = CatalogCommand.Opcode(of: command), self.version >= opcode.feature?.version ?? 0 else {
            return .done
        }
        let body = UnsafeRawBufferPointer(rebasing: command[1...])
        var reader = FieldReader(body)
        do throws(CatalogRefusal) {
            switch opcode {
            case .report: self.take(command)
            case .retire: self.retire(&reader)
            case .facts:
                if let report: Ledger.Report = LedgerCoder.decode(&reader) {
                    self.take(report, at: call.time)
                }
            case .closeIncidents:
                for closure: Ledger.Closure in LedgerCoder.decode(&reader) ?? [] {
                    self.ledger.close(closure, at: self.ledger.date(call.time))
                }
            case .changeGroups: for change in GroupRecords.decode(body) ?? [] { self.apply(change, at: call.time) }
            case .raise:
                self.raise(&reader)
                self.openLedger(at: call.time)
            case .place: self.place(&reader)
            case .layout: self.changeLayout(&reader)
            case .crashed: self.addCrash(&reader, lackedMemory: false, at: call.time)
            case .ranOutOfMemory: self.addCrash(&reader, lackedMemory: true, at: call.time)
            case .liftBans: self.crashes.liftBans(on: reader.list { Fingerprint(&$0) } ?? [])
            case .halt: self.changeHalt(&reader)
            case .backups: call.reply.append(contentsOf: self.backups.apply(command))
            case .changeNodes:
                try self.changeNodes(&reader)
                call.reply.append(contentsOf: Self.done)
            case .tail:
                try self.changeTails(&reader)
                call.reply.append(contentsOf: Self.done)
            case .recover:
                try self.recover(&reader, at: call.time)
                call.reply.append(contentsOf: Self.done)
            case .accounts:
                try self.changeAccounts(&reader)
                call.reply.append(contentsOf: Self.done)
            case .create, .stage, .drop, .alter, .alterWithReads, .setQuota, .setDiskQuota, .swap, .convert, .protect,
                .createOnce, .dropGroup:
                var reply = FieldWriter()
                reply.put(try self.changeSpaces(opcode, &reader))
                self.openLedger(at: call.time)
                call.reply.append(contentsOf: Self.done + reply.bytes)
            }
        } catch {
            call.reply.append(contentsOf: error.reply(at: self.version))
        }
        return .done
    }

    /// Also past the limit of memory: a space that is dropped gives some back.
    package func growth(by command: UnsafeRawBufferPointer) -> Int { 0 }
    package func freesDisk(_ command: UnsafeRawBufferPointer) -> Bool { CatalogCommand.drops(command) }

    private func raise(_ reader: inout FieldReader) {
        guard let version = reader.take(UInt16.self), version > self.version else { return }
        // An upgraded cluster moves data only when asked. One that comes from the first version has no placed space yet.
        let beginsBalancing = self.version < Feature.balancing.version && version >= Feature.balancing.version
        if beginsBalancing, self.version > Self.firstVersion { self.layout.apply(.setMode(.leaders)) }
        self.version = version
    }

    private func apply(_ change: GroupRecords.Change, at time: WallTime) {
        guard let before = self.records[change.group] else { return }
        self.records.apply([change], agreed: self.version)
        self.noteSuccession(in: change.group, from: before, at: time)
        switch change.change {
        case .admit, .exclude: if self.records[change.group] != before { self.adjustMinCopies(of: change.group) }
        default: break
        }
    }

    /// Of a space that is on all nodes. It rises with the copies that are in sync, and falls only when a node has left: a
    /// failure or a drain must not lower it.
    private func adjustMinCopies(of id: GroupID) {
        guard self.version >= Feature.currentFounders.version, let space = self.spaces[id], space.placement == nil,
            let record = self.records.ofAppointed(id), record.strategy == space.strategy
        else { return }
        let inSync = Set(record.counting.map(\.node)).count(where: self.register.wants)
        let kept = Set(record.copies.map(\.node)).count { self.register[$0]?.part != .spare }
        let least = min(space.needed(of: inSync), inSync)
        let needed = max(1, least, min(record.minCopies, space.needed(of: kept)))
        if needed != record.minCopies { self.records[id]?.need(needed) }
    }

    private func changeLayout(_ reader: inout FieldReader) {
        guard let change = Layout.Change.read(&reader), reader.isAtEnd else { return }
        self.layout.apply(change)
        self.layout.follow(self.register, self.spaces)
    }

    private func addCrash(_ reader: inout FieldReader, lackedMemory: Bool, at time: WallTime) {
        guard var crash = CrashLedger.Crash(&reader), let summary = reader.list({ $0.text() }) else { return }
        crash.lackedMemory = lackedMemory
        guard self.crashes.add(crash) else { return }
        CatalogCommand.report(crash.incident(summary, reportedAt: time)).encoded().withUnsafeBytes { _ = self.take($0) }
    }

    private func changeHalt(_ reader: inout FieldReader) {
        guard let command = CrashLedger.Command(&reader), let change = CrashLedger.Change(&reader) else { return }
        guard self.version >= change.feature.version else { return }
        self.crashes.apply(change, to: command, heldBy: self.holders(of: command.group))
        if change == .skipped { self.tails.keep(skipped: command) }
    }

    private func retire(_ reader: inout FieldReader) {
        guard let member = reader.member(), reader.isAtEnd, !self.retired.contains(member) else { return }
        self.retired.append(member)
    }

    private func place(_ reader: inout FieldReader) {
        while let change = PlacementChange(&reader) {
            // A node that is leaving ends as soon as it holds nothing.
            if case .take(let node) = change.change, self.register.isLeaving(node) { continue }
            guard let space = self.spaces.apply(change), let placement = space.placement, placement.isSettled,
                placement.resting.isEmpty, let record = self.records.ofAppointed(change.group),
                record.strategy == space.strategy
            else { continue }
            // More copies than before, or fewer.
            let needed = space.needed(of: placement.wanted.count)
            if needed != record.minCopies, needed <= record.counting.count { self.records[change.group]?.need(needed) }
        }
    }

    private func changeNodes(_ reader: inout FieldReader) throws(CatalogRefusal) {
        guard let version = reader.take(UInt64.self), let change = NodeRegister.Change(&reader), reader.isAtEnd
        else { throw .malformed }
        var register = self.register
        try register.apply(change, madeOf: version)
        self.register = register
        self.accounts.follow(register.nodes.map(\.member.node))
        self.layout.follow(register, self.spaces)
        if case .forget(let member) = change, !self.retired.contains(member) { self.retired.append(member) }
    }

    private func changeAccounts(_ reader: inout FieldReader) throws(CatalogRefusal) {
        guard let change = AccountRecords.Command(&reader), reader.isAtEnd else {
            throw .malformed
        }
        try self.accounts.apply(change, nodes: self.register.nodes.map(\.member.node))
    }

    private func changeTails(_ reader: inout FieldReader) throws(CatalogRefusal) {
        let isDone: Bool
        switch TailLedger.Word(&reader) {
        case .kept(let file, let group, let first, let term):
            let lacking = self.records[group]?.history.successor(lacking: first, of: term)
            if let lacking { self.tails.keep(file, group, lacking) }
            self.countLosses(in: group)
            isDone = lacking != nil
        case .lost(let group, let term, let node, let writes):
            let beginning = self.records[group]?.history.beginnings.first { $0.term == term }
            if let beginning { self.tails.lose(writes, node, group, beginning) }
            if self.version >= Feature.inheritedTails.version { self.tails.inheritFiles(for: group, term) }
            self.countLosses(in: group)
            isDone = beginning != nil
        case .settled(let group, let member):
            isDone = self.records[group] != nil
            let awaited = self.records[group]?.silent.map(\.term) ?? []
            self.records[group]?.settle(member)
            self.countLosses(in: group, completing: awaited)
        case .replayed(let number): isDone = self.tails.mark(number) { $0.isReplayed = true }
        case .dropped(let number): isDone = self.tails.mark(number) { $0.isDropped = true }
        case .streamEnded(let end):
            self.tails.note(end)
            isDone = true
        case .holds(let file, let number):
            isDone = self.tails.hold(file, in: number)
            if let item = self.tails[number: number] { self.countLosses(in: item.group) }
        case .lacks(let name, let node):
            self.tails.withdraw(name, of: node)
            isDone = true
        case nil: isDone = false
        }
        guard isDone else { throw CatalogRefusal("there is no such item") }
    }

    private func recover(_ reader: inout FieldReader, at time: WallTime) throws(CatalogRefusal) {
        guard let recovery = Recovery(&reader, agreed: self.version), self.spaces[recovery.group] != nil,
            case var record = self.records[recovery.group] ?? .ofVotingGroup,
            record.recover(from: recovery.primary, recovery.end, madeOf: recovery.version)
        else {
            throw CatalogRefusal(
                "the space's primary or its in-sync replicas have changed meanwhile: try again",
                formerly: "who leads the space, or counts in it, has changed meanwhile: look again")
        }
        if self.version >= Feature.proxyLanes.version { record.countRecovery() }
        if self.spaces[recovery.group]?.placement != nil {
            let nodes = recovery.lost.map(\.node).filter { $0 != recovery.primary.member.node }
            for copy in record.copies where nodes.contains(copy.node) || recovery.lost.contains(copy) {
                _ = record.apply(.exclude(copy), madeOf: record.version)
            }
            self.spaces.giveUp(nodes, of: recovery, in: record.term)
        }
        let before = self.records[recovery.group] ?? .ofVotingGroup
        self.records[recovery.group] = record
        self.noteSuccession(in: recovery.group, from: before, at: time, loss: .unknown)
        for member in recovery.lost where !recovery.keepsDisks && !self.retired.contains(member) {
            self.retired.append(member)
        }
    }

    /// The node that asks for a space names its founders, and may be far behind. Without a majority of them, the space
    /// would never serve. One retired disk alone proves nothing: a disk that `space recover` gave up keeps its vote.
    private func checkFounders(_ members: [MemberID]) throws(CatalogRefusal) {
        let gone = members.filter(self.retired.contains)
        let hasRemovedNode = gone.contains { member in
            // Another node may have joined under its number.
            self.register[member.node].map { !self.retired.contains($0.member) } ?? true
        }
        if hasRemovedNode || 2 * gone.count > members.count {
            throw CatalogRefusal("the cluster's nodes have changed meanwhile: try again")
        }
    }

    private func changeSpaces(_ opcode: CatalogCommand.Opcode, _ reader: inout FieldReader) throws(CatalogRefusal)
        -> Space
    {
        var spaces = self.spaces
        let space: Space
        if [.create, .createOnce, .stage].contains(opcode), var wish = reader.wish() {
            if opcode == .stage { wish.replaces = reader.text() ?? "" }
            if opcode == .createOnce, spaces.hasDroppedAny(from: reader.take(UInt32.self) ?? 0) {
                throw CatalogRefusal("the space '\(wish.name)' may have been created and dropped meanwhile")
            }
            if wish.isPlaced { wish.members.removeAll { self.register.isLeaving($0.node) } }
            if self.version >= Feature.currentFounders.version { try self.checkFounders(wish.members) }
            space = try spaces.create(wish, version: self.version, layout: self.layout)
            for part in spaces.parts(of: space) where part.strategy.isAppointed {
                self.records[part.group.id] = GroupRecord(
                    strategy: part.strategy, era: 1, copies: part.group.members,
                    minCopies: part.needed(of: part.group.members.count))
            }
        } else if opcode == .drop || opcode == .dropGroup, let name = try self.nameToDrop(opcode, &reader) {
            space = try spaces.drop(name)
            for part in self.spaces.parts(of: space) { self.records[part.group.id] = nil }
        } else if opcode == .swap, let staged = reader.list({ $0.text() }) {
            space = try spaces.swap(staged, version: self.version)
            for old in self.spaces.spaces where spaces[old.group.id] == nil { self.records[old.group.id] = nil }
        } else if opcode == .convert, let staged = reader.text(), let keptName = reader.text() {
            space = try spaces.convert(to: staged, keeping: keptName, version: self.version)
        } else if opcode == .protect, let name = reader.text(),
            let isOn = reader.take(UInt8.self)
        {
            space = try spaces.protect(name, isOn: isOn == 1)
        } else if opcode == .setQuota, let name = reader.text(), let bytes = reader.take(UInt64.self) {
            space = try spaces.setQuota(of: name, to: bytes)
        } else if opcode == .setDiskQuota, let name = reader.text(), let bytes = reader.take(UInt64.self) {
            space = try spaces.setDiskQuota(of: name, to: bytes)
        } else if opcode == .alter || opcode == .alterWithReads,
            let change = reader.change(hasReads: opcode == .alterWithReads)
        {
            let before = spaces[change.name]
            space = try spaces.alter(change, version: self.version, nodes: self.register.nodes.map(\.node))
            let parts = spaces.parts(of: space)
            if let before, space.strategy != before.strategy { try self.wish(parts, insteadOf: before.strategy) }
            if let before, before.strategy == .primaryBackup, space.maxLag.writes < before.maxLag.writes {
                for part in parts { self.noteLowerLag(in: part.group.id) }
            }
            if let minCopies = change.minCopies {
                for part in parts { self.records[part.group.id]?.need(Int(minCopies)) }
            }
        } else {
            throw .malformed
        }
        self.spaces = spaces
        return space
    }

    private func nameToDrop(_ opcode: CatalogCommand.Opcode, _ reader: inout FieldReader) throws(CatalogRefusal)
        -> String?
    {
        guard opcode == .dropGroup else { return reader.text() }
        guard let group = reader.take(UInt64.self) else { return nil }
        guard let space = self.spaces[GroupID(rawValue: group)] else { throw CatalogRefusal("the space is gone") }
        return space.name
    }

    /// A space is to recover by another strategy: its leader sees the wish, and carries it out (`InSyncKeeper`).
    private func wish(_ parts: [Space], insteadOf before: Strategy) throws(CatalogRefusal) {
        for part in parts { try self.prepare(part, insteadOf: before) }
        for part in parts {
            let record = self.records[part.group.id]!
            // What was asked for by the wish before is void.
            self.records[part.group.id]!.need(record.strategy.isAppointed ? record.minCopies : Int(part.minCopies))
        }
    }

    private func prepare(_ space: Space, insteadOf before: Strategy) throws(CatalogRefusal) {
        let id = space.group.id
        if self.records[id] == nil {
            self.records[id] = .ofVotingGroup
        }
        let record = self.records[id]!
        // Who asks for the strategy that it still has takes a wish back.
        if record.strategy != space.strategy {
            guard record.strategy == before else {
                throw CatalogRefusal("its strategy is being changed already: try again when that is done")
            }
            guard record.isComplete(agreed: self.version) else {
                throw CatalogRefusal(
                    "not all copies of '\(space.name)' \(CatalogRefusal.copiesBehind)",
                    formerly:
                        "not all copies of '\(space.name)' count now: its strategy changes only where none is away or behind"
                )
            }
        }
    }

    package func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { .done }

    /// Takes a report. Total: whatever the bytes, there is an outcome; false where they mean nothing.
    @discardableResult
    package func take(_ command: UnsafeRawBufferPointer) -> Bool {
        guard command.count > 1, CatalogCommand.Opcode(of: command) == .report else { return false }
        var offset = 1
        guard let report = LegacyRecord(command, at: &offset), offset == command.count, report.accounts.count == 1
        else {
            return false
        }
        // Where its observer's word is already it goes on, also when a later fault of the same run has come up meanwhile.
        for at in self.legacy.indices.reversed() where self.legacy[at].continues(report) {
            return self.legacy[at].absorb(report)
        }
        for at in self.legacy.indices.reversed() where self.legacy[at].absorb(report) { return true }
        guard !self.takesFacts else {
            self.takeAsFacts(report)
            return true
        }
        self.legacy.append(report)
        if self.legacy.count > self.maxIncidents {
            self.legacy.removeFirst()
            self.firstNumber &+= 1
        }
        return true
    }

    /// Whether a report would say nothing new, or nothing that is kept any longer. O(incidents).
    package func has(_ report: LegacyRecord) -> Bool {
        let account = report.accounts[0]
        if self.legacy.count == self.maxIncidents,
            self.legacy[0].authority.detected.nanoseconds > account.detected.nanoseconds
        {
            return true
        }
        let alike = self.legacy.filter { $0.kind == report.kind && $0.node == report.node && $0.run == report.run }
        for incident in alike {
            for known in incident.accounts
            where known.observer == account.observer && known.episode == account.episode {
                var after = known
                after.take(account)
                return after == known
            }
        }
        // One fault again and again is counted, and told by the last; a lost disk, by whoever sees its end.
        return alike.contains { incident in
            incident.closed != nil && (incident.count > 1 || (incident.cause == .diskLost && report.cause == .diskLost))
        }
    }

    /// Of all state. O(state).
    package var digest: Hash128 {
        var hasher = SipHasher128(key: self.hashKey)
        self.snapshot().withUnsafeBytes { hasher.combine($0) }
        return hasher.finalize()
    }

    // MARK: Snapshots

    package func beginCheckpoint() { self.checkpoint = (self.snapshot(), 0) }

    package func nextBlock(maxBytes: Int) -> CheckpointBlock {
        let end = min(self.checkpoint.offset + maxBytes, self.checkpoint.bytes.count)
        let block = Array(self.checkpoint.bytes[self.checkpoint.offset..<end])
        self.checkpoint.offset = end
        let isLast = end == self.checkpoint.bytes.count
        if isLast { self.cancelCheckpoint() }
        return CheckpointBlock(block, isLast: isLast)
    }

    package func cancelCheckpoint() { self.checkpoint = ([], 0) }

    package func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        self.restoring.append(contentsOf: block)
        guard isLast else { return }
        defer { self.restoring = [] }
        try self.restoring.withUnsafeBytes { try self.restore($0) }
    }

    /// u32 "KCT1", u64 first number, u32 incidents, each as in a report; then, unless all is as at the cluster's birth, the
    /// spaces, the retired incarnations, the records of groups that do not vote, where there are any or nodes follow, and the
    /// nodes, where these were changed or something was cut off; and that; and u16 version, where nodes have agreed on one;
    /// then the stream ends, and the tagged sections (`CatalogMachine+Sections`).
    package func snapshot() -> [UInt8] {
        var out: [UInt8] = Array("KCT1".utf8)
        withUnsafeBytes(of: self.firstNumber.littleEndian) { out.append(contentsOf: $0) }
        withUnsafeBytes(of: UInt32(self.legacy.count).littleEndian) { out.append(contentsOf: $0) }
        for incident in self.legacy { out.append(contentsOf: incident.encoded()) }
        let hasVersion = self.version > Self.firstVersion
        let hasTails = self.tails != TailLedger() || hasVersion
        let hasRecords = !self.records.all.isEmpty
        if self.spaces != SpaceTable() || !self.retired.isEmpty || hasRecords || self.register.version > 0 || hasTails {
            var fields = FieldWriter()
            self.spaces.encode(into: &fields)
            fields.put(self.retired)
            let hasRegister = self.register.version > 0 || hasTails
            if hasRecords || hasRegister { self.records.encode(into: &fields) }
            if hasRegister { self.register.encode(into: &fields) }
            if hasTails { self.tails.encode(into: &fields) }
            if hasVersion { fields.put(self.version) }
            let (sections, length) = (self.encodedSections, fields.bytes.count)
            self.tails.encodeStreamEnds(into: &fields)
            // An empty list of stream ends is left out, unless sections follow it.
            if !sections.isEmpty, fields.bytes.count == length { fields.put(UInt16(0)) }
            out += fields.bytes + sections
        }
        return out
    }

    package struct Malformed: Error {}

    package func restore(_ bytes: UnsafeRawBufferPointer) throws(Malformed) {
        guard bytes.count >= 16, bytes.prefix(4).elementsEqual("KCT1".utf8) else { throw Malformed() }
        self.firstNumber = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt64.self))
        let count = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
        guard count <= UInt32(self.maxIncidents) else { throw Malformed() }
        var offset = 16
        self.legacy = []
        for _ in 0..<count {
            guard let incident = LegacyRecord(bytes, at: &offset) else { throw Malformed() }
            self.legacy.append(incident)
        }
        guard offset < bytes.count else { return }
        var reader = FieldReader(UnsafeRawBufferPointer(rebasing: bytes[offset...]))
        guard let spaces = SpaceTable(&reader), let retired = reader.members() else { throw Malformed() }
        self.spaces = spaces
        self.retired = retired
        if !reader.isAtEnd {
            guard let records = GroupRecords(&reader) else { throw Malformed() }
            self.records = records
        }
        if !reader.isAtEnd {
            guard let register = NodeRegister(&reader) else { throw Malformed() }
            self.register = register
        }
        if !reader.isAtEnd {
            guard let tails = TailLedger(&reader) else { throw Malformed() }
            self.tails = tails
        }
        if !reader.isAtEnd {
            guard let version = reader.take(UInt16.self), self.tails.readStreamEnds(&reader) else { throw Malformed() }
            self.version = version
            try self.restoreSections(&reader)
        }
    }

    // MARK: JSON

    /// The quarantine as the command line prints it, oldest first.
    package func tailsJSON(walLosses: [GroupID: [WALLoss]] = [:]) -> String {
        let faults = self.tails.listed.isEmpty ? [] : self.incidents()
        let rows = self.tails.listed.map { item in
            let fault = faults.last {
                $0.id > 0 && $0.failovers.contains { $0.key.group == item.group && $0.key.term == item.term }
            }
            let incident = fault.map { "\"\($0.id)\"" } ?? "null"
            return """
                {"id":"q-\(item.number)","space":"\(self.spaces[item.group]?.name ?? "\(item.group)")",\
                "incident":\(incident),"writes":\(item.writes),"bytes":\(item.bytes),"replayed":\(item.isReplayed),\
                "nodes":[\(item.holders.map { "\($0)" }.joined(separator: ","))]}
                """
        }
        let wal = walLosses.sorted { $0.key < $1.key }.flatMap { group, losses in
            losses.compactMap { $0.quarantineJSON(space: self.spaces[group]?.name ?? "\(group)") }.suffix(
                WALLoss.maxQuarantined)
        }
        let more = wal.isEmpty ? "" : ",\"wal\":[\(wal.joined(separator: ","))]"
        return "{\"items\":[\(rows.joined(separator: ","))]\(more)}"
    }
}
