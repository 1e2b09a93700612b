import Files
import Replication

/// A mount with a few programs, which check what they are told against `NameHistory`.
final class FollowingMount {
    private typealias Name = NameHistory.Name

    private static let programs = 3

    private unowned let world: FollowingWorld
    private let link: FollowingLink
    private var files = OpenFiles()
    private var openCounts: [UInt64: Int] = [:]
    /// A mount opens an inode under the lock of its node.
    private var beingOpened: Set<UInt64> = []
    private var lease: UInt64?
    private var ticks = 0
    private var kernel: [Name: (file: FileDescription?, expiry: Nanoseconds)] = [:]
    /// When the last change of a name took effect that this mount has completed.
    private var ownChanges: [Name: Nanoseconds] = [:]

    init(_ world: FollowingWorld, _ session: MountSession) {
        self.world = world
        self.link = FollowingLink(world, session)
    }

    func start() {
        self.poll()
        self.tick()
        for _ in 0..<Self.programs { self.next() }
    }

    func pause(until end: Nanoseconds) { self.link.pausedUntil = end }

    // MARK: Upkeep

    private func poll() { self.link.ask([]) { _ in self.link.after(NameCache.validity / 2, self.poll) } }

    private func tick() {
        self.ticks += 1
        let holds = self.files.tick(lease: self.lease)
        guard let lease = self.lease else { return self.beginLease() }
        let reports = self.ticks % 3 == 0 ? self.files.reports(seen: self.link.mark, under: lease) : []
        self.sendInTurn((reports + (holds.isEmpty ? [] : [.release(holds)]))[...], under: lease)
    }

    private func beginLease() {
        let number = self.world.random.next() | 1
        self.link.send(self.world.bug == .opensBeforeLease ? .beginLease : .beginReportingLease, under: number) {
            reply in
            if reply == .done { self.lease = number }
            self.link.after(.seconds(1), self.tick)
        }
    }

    private func sendInTurn(_ commands: ArraySlice<InodeCommand>, under lease: UInt64) {
        guard let command = commands.first else { return self.link.after(.seconds(1), self.tick) }
        self.link.send(command, under: lease) { reply in
            self.note(reply, about: lease)
            self.files.take(reply, to: command)
            self.sendInTurn(commands.dropFirst(), under: lease)
        }
    }

    private func note(_ reply: FilesReply, about lease: UInt64) {
        guard reply == .refused(.leaseEnded), self.lease == lease else { return }
        self.lease = nil
        self.world.report.endedLeases += 1
    }

    // MARK: Programs

    private func next() {
        self.link.after(self.world.random.below(.milliseconds(400))) {
            guard !self.world.isHealed else { return }
            let name = Name(
                directory: self.world.pick(self.world.directories), name: self.world.pick(FollowingWorld.names))
            switch self.world.random.below(16) {
            case 0...8: try self.stat(name)
            case 9: try self.list(name.directory)
            case 10, 11: try self.create(name)
            case 12: self.remove(name)
            default: try self.open(name)
            }
        }
    }

    private func check(
        _ file: FileDescription?, at name: Name, since start: Nanoseconds, _ violation: FollowingViolation
    )
        throws
    {
        guard self.world.history.files(at: name, since: start).contains(file) else { throw violation }
    }

    /// What is shown without a question was true within the last second, and after this mount's own changes.
    private func checkIsRecent(_ file: FileDescription?, at name: Name) throws {
        let start = max(self.world.now - NameCache.validity, self.ownChanges[name] ?? 0)
        try self.check(file, at: name, since: start, .staleAttributes)
    }

    private func remembered(_ name: Name) -> (file: FileDescription, expiry: Nanoseconds)? {
        guard let expiry = self.link.cache.expiry(at: self.world.now) else { return nil }
        return self.link.cache.file(named: name.name, in: name.directory).map { ($0, expiry) }
    }

    private func rememberedListing(of directory: UInt64) -> [FilesReply.Entry]? {
        self.link.cache.expiry(at: self.world.now) == nil ? nil : self.link.cache.listing(of: directory)
    }

    private func stat(_ name: Name) throws {
        if self.kernel[name]?.expiry ?? 0 <= self.world.now {
            guard let (file, expiry) = self.remembered(name) else {
                return try self.lookUp(name) { _ in self.next() }
            }
            self.world.report.answersFromMemory += 1
            let isWhole = self.world.bug == .givesKernelWholeSecond
            self.kernel[name] = (file, isWhole ? self.world.now + NameCache.validity : expiry)
        }
        try self.checkIsRecent(self.kernel[name]?.file, at: name)
        self.next()
    }

    private func list(_ directory: UInt64) throws {
        guard let entries = self.rememberedListing(of: directory) else {
            return self.link.ask([.listing(directory: directory, after: [])]) { _ in self.next() }
        }
        for name in FollowingWorld.names {
            try self.checkIsRecent(entries.first { $0.name == name }?.file, at: Name(directory: directory, name: name))
        }
        self.next()
    }

    private func lookUp(_ name: Name, _ then: @escaping (FileDescription?) throws -> Void) throws {
        let start = self.world.now
        func found(_ file: FileDescription?) throws {
            try self.check(file, at: name, since: start, .staleLookup)
            try then(file)
        }
        if self.world.bug == .trustsMissingName, let entries = self.rememberedListing(of: name.directory),
            !entries.contains(where: { $0.name == name.name })
        {
            return try found(nil)
        }
        self.link.ask([.name(directory: name.directory, name.name)]) { findings in
            guard case .entries(let entries, _) = findings[0] else { throw FollowingViolation.noProgress }
            try found(entries.first?.file)
        }
    }

    // MARK: Changes

    private func create(_ name: Name) throws {
        if self.world.bug == .trustsPresentName, let (file, _) = self.remembered(name) {
            let exists = self.world.history.files(at: name, since: self.world.now).contains { $0 != nil }
            if !exists { try self.check(file, at: name, since: self.world.now, .staleLookup) }
        }
        try self.lookUp(name) { file in
            guard file == nil else { return self.next() }
            let key = self.world.path(of: name.directory) + name.name
            self.change(
                name, by: .create(key: key, .none, metadata: [], contents: [1], serial: 0, directory: name.directory))
        }
    }

    /// By a program that works in the directory.
    private func remove(_ name: Name) {
        let key = self.world.path(of: name.directory) + name.name
        self.change(name, by: .unlink(key: key, directory: self.world.bug == .removesByPath ? nil : name.directory))
    }

    private func change(_ name: Name, by command: InodeCommand) {
        let start = self.world.now
        self.link.send(command, under: MountLease.unfenced) { reply in
            if case .refused = reply { return self.next() }
            var outcome: FileDescription?
            if case .written(let file) = reply { outcome = file }
            if let inode = outcome?.status?.inode { self.world.inodesByMounts.insert(inode) }
            try self.check(outcome, at: name, since: start, .wrongDirectory)
            self.ownChanges[name] = self.world.history.time(of: outcome, at: name, since: start)
            self.kernel[name] = nil
            try self.stat(name)
        }
    }

    // MARK: Open files

    private func open(_ name: Name) throws {
        if self.world.bug == .opensFromMemory, let (file, _) = self.remembered(name) {
            try self.check(file, at: name, since: self.world.now, .staleOpen)
        }
        let known = self.link.cache.file(named: name.name, in: name.directory)?.status?.inode
        guard let lease = self.lease, let inode = known, self.beingOpened.insert(inode).inserted else {
            return try self.stat(name)
        }
        let address = InodeAddress(inode, key: self.world.path(of: name.directory) + name.name, route: [name.directory])
        self.openCounts[inode, default: 0] += 1
        _ = self.files.open(address, under: lease)
        let wasAlive = try self.isAlive(lease)
        self.link.ask([.status(address, byName: true), .lease(lease)]) { findings in
            self.beingOpened.remove(inode)
            let isTrusted = findings[1] == .done || self.world.bug == .opensUnderEndedLease
            if !isTrusted { self.note(findings[1], about: lease) }
            guard case .written = findings[0], isTrusted else { return self.close(inode) }
            self.link.after(self.world.random.below(.seconds(self.world.random.chance(1, in: 4) ? 8 : 1))) {
                // The lease may end while the file is open. It must not have ended before.
                if try !wasAlive || self.isAlive(lease) { try self.read(address) }
                self.close(inode)
            }
        }
    }

    private func isAlive(_ lease: UInt64) throws -> Bool {
        let question = NameCache().inquiry(for: [.lease(lease)], at: 0).question
        guard case .followed(let answer, _) = try self.world.observer.ask(.changes(question)) else { return false }
        return answer.findings == [.done]
    }

    private func read(_ opened: InodeAddress) throws {
        var address = opened
        if self.world.bug == .readsByPath { address.route = nil }
        guard case .written(let file) = try self.world.observer.ask(.inode(.status(address, byName: false))),
            case .pieces = try self.world.observer.ask(.contents(.inode(address, offset: 0, length: 1), limit: 1))
        else { throw FollowingViolation.openFileGone }
        if file.status?.links == 0 { self.world.report.readsOfOrphans += 1 }
    }

    private func close(_ inode: UInt64) {
        self.openCounts[inode, default: 0] -= 1
        if self.openCounts[inode] == 0 { self.files.close(inode) }
        self.next()
    }
}
