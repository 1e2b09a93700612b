import Files
import Replication

/// Two mounts follow the feeds of three nodes for three minutes, while S3 and another mount change the same four names.
/// Answers are delayed and lost, nodes restart and are cut off, mounts pause, and in the end the disks are full. The
/// state machine, `NameCache` and `OpenFiles` are the real ones. The log and the kernel are models.
package final class FollowingWorld {
    package struct Report: Sendable {
        package var answersFromMemory = 0
        package var readsOfOrphans = 0
        package var gaps = 0
        package var endedLeases = 0
    }

    struct Entry {
        var command: [UInt8]?
        var time: Nanoseconds
    }

    static let names = ["x", "y"].map { Array($0.utf8) }
    private static let paths = ["a/", "b/"].map { Array($0.utf8) }
    private static let faultTime = Nanoseconds.seconds(180)
    /// Until programs and reports have come to rest. It is shorter than a lease.
    private static let restTime = Nanoseconds.seconds(15)

    let bug: FollowingBug?
    var random: Random
    var report = Report()
    private(set) var now = Nanoseconds.seconds(1)
    private(set) var history = NameHistory()
    private(set) var nodes: [FollowingNode] = []
    /// The numbers of the two directories, in the order of the paths that they have now.
    private(set) var directories: [UInt64] = []
    /// It has every entry, and no mount asks it.
    let observer = FollowingNode(origin: 0)
    /// Of the files that the two mounts have made.
    var inodesByMounts: Set<UInt64> = []
    private var events = EventQueue<() throws -> Void>()
    private var log: [Entry] = []
    private var mounts: [FollowingMount] = []
    private var areDisksFull = false
    /// Wrapping takes a thousand entries, so few runs do it.
    private var wrapsLeft = 0

    package init(seed: UInt64, bug: FollowingBug? = nil) {
        self.random = Random(seed: seed)
        self.bug = bug
    }

    var isHealed: Bool { self.now >= Self.faultTime }

    package func run() throws -> Report {
        defer { self.events = EventQueue() }
        self.nodes = (0..<3).map { _ in FollowingNode(origin: self.random.next()) }
        for path in Self.paths {
            let made = try self.apply(.leased(0, .create(key: path, .none, metadata: [], contents: [], serial: 0)))
            guard case .written(let directory) = made, let status = directory.status else {
                throw FollowingViolation.noProgress
            }
            self.directories.append(status.inode)
        }
        try self.observe()
        self.mounts = try (1...2).map { (nonce: UInt64) in
            guard case .session(let id) = try self.apply(.openSession(nonce: nonce)) else {
                throw FollowingViolation.noProgress
            }
            return FollowingMount(self, MountSession(id))
        }
        self.wrapsLeft = self.random.chance(1, in: 4) ? 2 : 0
        for mount in self.mounts { mount.start() }
        self.keepTime()
        self.scheduleChange()
        self.scheduleFault()
        try self.run(until: Self.faultTime + Self.restTime)
        try self.checkThatFullDisksAreFreed()
        for node in self.nodes {
            node.catchUp(with: self.log)
            guard node.machine.wholeCheckpoint == self.observer.machine.wholeCheckpoint else {
                throw FollowingViolation.statesDiffer
            }
        }
        return self.report
    }

    private func run(until end: Nanoseconds) throws {
        while self.now < end, let (time, event) = self.events.removeFirst() {
            self.now = time
            try event()
        }
    }

    func after(_ delay: Nanoseconds, _ event: @escaping () throws -> Void) {
        self.events.add(event, at: self.now + delay)
    }

    func pick<Element>(_ elements: [Element]) -> Element { elements[Int(self.random.below(UInt64(elements.count)))] }

    func path(of directory: UInt64) -> [UInt8] { Self.paths[self.directories[0] == directory ? 0 : 1] }

    // MARK: The space

    /// - Returns: nil if the disks refuse it.
    func submit(_ command: FilesCommand) throws -> FilesReply? {
        if self.areDisksFull {
            let freesDisk = command.encoded.withUnsafeBytes { self.observer.machine.freesDisk($0) }
            guard freesDisk, self.bug != .fullDiskRefusesReports else { return nil }
        }
        let reply = try self.apply(command)
        try self.observe()
        return reply
    }

    @discardableResult
    private func apply(_ command: FilesCommand) throws -> FilesReply {
        self.log.append(Entry(command: command.encoded, time: self.now))
        return try FilesReply(self.observer.catchUp(with: self.log))
    }

    func catchUp(_ node: FollowingNode) { node.catchUp(with: self.log) }

    private func observe() throws {
        for directory in self.directories {
            let query = InodeQuery.directory(key: self.path(of: directory), after: [], limit: 10)
            guard case .entries(let entries, _) = try self.observer.ask(.inode(query)) else {
                throw FollowingViolation.noProgress
            }
            for name in Self.names {
                let file = entries.first { $0.name == name }?.file
                self.history.note(file, at: NameHistory.Name(directory: directory, name: name), now: self.now)
            }
        }
    }

    /// The leader adds an entry when the state asks for one.
    private func keepTime() {
        self.after(.milliseconds(500)) { self.keepTime() }
        guard let due = self.observer.machine.nextChange, due.nanoseconds <= self.now else { return }
        self.log.append(Entry(command: nil, time: self.now))
        self.observer.catchUp(with: self.log)
    }

    private func checkThatFullDisksAreFreed() throws {
        let key = Self.paths[0] + Self.names[0]
        guard case .written(let file) = try self.apply(self.put(key)) else { throw FollowingViolation.noProgress }
        try self.observe()
        self.areDisksFull = true
        try self.apply(.remove([key], .none))
        try self.observe()
        try self.run(until: self.now + Self.restTime)
        let orphan = InodeAddress(file.number, key: key, route: [self.directories[0]])
        guard case .refused = try self.observer.ask(.inode(.status(orphan, byName: false))) else {
            throw FollowingViolation.orphanStays
        }
    }

    // MARK: Others' changes

    private func put(_ key: [UInt8]) -> FilesCommand {
        let tag = EntityTag(md5: Hash128(low: self.random.next(), high: 0))
        return .write(.bytes([1]), to: .object(key: key, .none), tag, metadata: [])
    }

    private func scheduleChange() {
        self.after(self.random.below(.milliseconds(1200))) {
            guard !self.isHealed else { return }
            try self.change()
            try self.observe()
            self.scheduleChange()
        }
    }

    private func change() throws {
        let key = self.pick(Self.paths) + self.pick(Self.names)
        let otherKey = self.pick(Self.paths) + self.pick(Self.names)
        switch self.random.below(10) {
        case 0...3: try self.apply(self.put(key))
        case 4: try self.apply(.remove([key], .none))
        case 5:
            guard case .object(let file, _, _, _) = try self.observer.ask(.object(key: key, .all, limit: 0)) else {
                return
            }
            try self.apply(.describe(key: key, number: file.number, metadata: Array("time:\(self.now)\n".utf8)))
        case 6, 7: try self.apply(.leased(0, .rename(key: key, to: otherKey, mayReplace: true)))
        case 8:
            let query = FilesQuery.inode(.find(directory: Array(key.dropLast()), name: Array(key.suffix(1))))
            guard case .entries(let entries, _) = try self.observer.ask(query), let status = entries.first?.file?.status
            else { return }
            try self.apply(.leased(0, .link(InodeAddress(status.inode, key: key), to: otherKey)))
        default: try self.swapDirectories()
        }
    }

    private func swapDirectories() throws {
        let spare = Array("spare/".utf8)
        for (key, newKey) in [(Self.paths[0], spare), (Self.paths[1], Self.paths[0]), (spare, Self.paths[1])] {
            try self.apply(.leased(0, .rename(key: key, to: newKey, mayReplace: false)))
        }
        self.directories.reverse()
    }

    // MARK: Faults

    private func scheduleFault() {
        self.after(self.random.below(.seconds(12))) {
            guard !self.isHealed else { return }
            let node = self.pick(self.nodes)
            switch self.random.below(12) {
            case 0...3: try node.restart(origin: self.random.next())
            case 4...8 where !self.nodes.contains(where: \.isCutOff):
                node.isCutOff = true
                self.after(self.random.below(.seconds(5))) { node.isCutOff = false }
            case 9 where self.wrapsLeft > 0: try self.wrapFeeds()
            default:
                self.pick(self.mounts).pause(until: min(Self.faultTime, self.now + self.random.below(.seconds(70))))
            }
            self.scheduleFault()
        }
    }

    /// A change, and then more than a feed keeps.
    private func wrapFeeds() throws {
        self.wrapsLeft -= 1
        try self.change()
        try self.observe()
        let key = [UInt8](repeating: UInt8(ascii: "z"), count: FilesMachine.maxKeyLength)
        for _ in 0..<1000 { try self.apply(self.put(key)) }
    }
}
