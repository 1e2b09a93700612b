import Files
import Replication

/// Two mounts share a space for ten minutes, while messages are lost and delayed, mounts pause and the quorum comes and goes. The
/// state machine, the sessions and `MountLease` are the real ones. The log is a model, since a lease outlasts a whole run of `World`.
package final class SharingWorld {
    package struct Report: Sendable {
        package var increments: UInt64 = 0
        package var fencedWrites = 0
        package var readsOfDeletedFiles = 0
        package var outages = 0
        package var resumedLeases = 0
    }

    static let counter = Array("counter".utf8)
    static let film = Array("film".utf8)
    static let filmBytes = 1000
    private static let faultTime = Nanoseconds.seconds(600)
    private static let hashKey = HashKey(ClusterID(high: 1, low: 2))

    let bug: SharingBug?
    /// The mounts ask for their locks to linger, and rest now and then, so that not every lock is wanted.
    let keepsLocks: Bool
    var random: Random
    var report = Report()
    private(set) var now = Nanoseconds.seconds(1)
    private var events = EventQueue<() throws -> Void>()
    /// The first is restored from a checkpoint after each outage. The second never is.
    private var replicas = (0..<2).map { _ in FilesMachine(hashKey: SharingWorld.hashKey) }
    private var mounts: [SharingMount] = []
    private var hasQuorum = true
    private var values: Set<UInt64> = []

    package init(seed: UInt64, keepsLocks: Bool = false, bug: SharingBug? = nil) {
        self.random = Random(seed: seed)
        self.keepsLocks = keepsLocks
        self.bug = bug
    }

    var isHealed: Bool { self.now >= Self.faultTime }

    package func run() throws -> Report {
        defer { self.events = EventQueue() }
        try self.put(Self.counter, Array("0".utf8))
        try self.replaceFilm()
        let memory = self.replicas[0].usedMemory
        self.mounts = try (1...2).map { (nonce: UInt64) in
            guard case .session(let id) = try self.apply(.openSession(nonce: nonce)) else {
                throw SharingViolation.noProgress
            }
            return SharingMount(self, MountSession(id))
        }
        for mount in self.mounts { mount.start() }
        self.keepTime()
        self.scheduleFault()
        while let (time, event) = self.events.removeFirst(), time < 2 * Self.faultTime {
            self.now = time
            try event()
        }
        guard self.mounts.allSatisfy(\.isDone) else { throw SharingViolation.noProgress }
        for mount in self.mounts { _ = try self.apply(.closeSession(mount.session.id)) }
        guard self.replicas[0].wholeCheckpoint == self.replicas[1].wholeCheckpoint else {
            throw SharingViolation.statesDiffer
        }
        guard self.replicas[0].nextChange == nil, self.replicas[0].usedMemory < memory + Self.filmBytes / 2 else {
            throw SharingViolation.leak
        }
        return self.report
    }

    func after(_ delay: Nanoseconds, _ event: @escaping () throws -> Void) {
        self.events.add(event, at: self.now + delay)
    }

    // MARK: The space

    /// One attempt, which may be lost, stay unanswered, or be held by a frozen node.
    func transmit(_ request: @escaping () throws -> FilesReply, _ answer: @escaping (FilesReply) throws -> Void) {
        let isHeld = !self.isHealed && self.random.chance(1, in: 30)
        self.after(self.random.below(isHeld ? .seconds(60) : .milliseconds(200))) {
            guard self.hasQuorum else { return }
            let reply = try request()
            if self.isHealed || !self.random.chance(1, in: 30) { try answer(reply) }
        }
    }

    func apply(_ command: FilesCommand) throws -> FilesReply {
        let bytes = command.encoded
        let replies = self.replicas.map { replica in
            var call = Call(time: WallTime(nanoseconds: self.now))
            call.version = (self.keepsLocks ? Feature.lingeringLocks : Feature.inodes).version
            _ = bytes.withUnsafeBytes { replica.apply($0, &call) }
            replica.advance(&call)
            return call.reply
        }
        guard replies[0] == replies[1] else { throw SharingViolation.statesDiffer }
        return try FilesReply(replies[0])
    }

    func ask(_ query: FilesQuery) throws -> FilesReply {
        var call = Call()
        _ = query.encoded.withUnsafeBytes { self.replicas[0].read($0, &call) }
        return try FilesReply(call.reply)
    }

    /// An increment was acknowledged. Under a lock no two give the same value.
    func noteIncrement(to value: UInt64) throws {
        self.report.increments += 1
        guard self.values.insert(value).inserted else { throw SharingViolation.lostUpdate }
    }

    private func put(_ key: [UInt8], _ bytes: [UInt8]) throws {
        _ = try self.apply(.write(.bytes(bytes), to: .object(key: key, .none), .none, metadata: []))
    }

    private func replaceFilm() throws {
        if self.hasQuorum { try self.put(Self.film, [UInt8](repeating: 1, count: Self.filmBytes)) }
        if !self.isHealed { self.after(self.random.below(.seconds(20))) { try self.replaceFilm() } }
    }

    /// The leader adds an entry when the state asks for one.
    private func keepTime() {
        self.after(.seconds(1)) { self.keepTime() }
        guard self.hasQuorum || self.bug == .agesLeasesInOutage, let due = self.replicas[0].nextChange,
            due.nanoseconds <= self.now
        else { return }
        var call = Call(time: WallTime(nanoseconds: self.now))
        for replica in self.replicas { replica.advance(&call) }
    }

    // MARK: Faults

    private func scheduleFault() {
        self.after(.seconds(10) + self.random.below(.seconds(20))) {
            guard !self.isHealed else { return }
            let duration = self.random.below(.seconds(80))
            if self.random.chance(1, in: 4) {
                self.hasQuorum = false
                self.report.outages += 1
            } else {
                self.mounts[Int(self.random.below(2))].pause(for: duration)
            }
            self.after(duration) {
                if !self.hasQuorum { try self.electLeader() }
                self.scheduleFault()
            }
        }
    }

    private func electLeader() throws {
        let leader = FilesMachine(hashKey: Self.hashKey)
        try self.replicas[0].wholeCheckpoint.withUnsafeBytes { try leader.restore($0, isLast: true) }
        self.replicas[0] = leader
        self.hasQuorum = true
    }
}

extension FilesMachine {
    var wholeCheckpoint: [UInt8] {
        self.beginCheckpoint()
        var bytes: [UInt8] = []
        while true {
            let block = self.nextBlock(maxBytes: 1 << 20)
            bytes += block.bytes
            if block.isLast { return bytes }
        }
    }
}
