import Files
import Replication
import Testing

/// S3's versioning and expiry in the plainest terms, beside a machine that gets the same commands.
private struct Trial {
    struct Version {
        var id: VersionID
        /// Nil for a delete marker.
        var text: String?
        var written: UInt64
        var superseded: UInt64 = 0
    }

    static let keys = ["a", "a\0", "a/b", "a/c/d", "b"]

    var random: Random
    var machine = FilesMachine.fresh()
    /// The newest first.
    var versions: [String: [Version]] = [:]
    var snapshots: [(label: String, number: UInt64, texts: [String?])] = []
    var versioning: Versioning?
    var today: UInt64 = 1

    var now: UInt64 { self.today * day + 1000 }
    var currentTexts: [String?] { Self.keys.map { self.versions[$0]?.first?.text } }

    mutating func pick<Value>(_ values: [Value]) -> Value { values[Int(self.random.below(UInt64(values.count)))] }

    /// The machine has just made this version, and chosen its ID.
    mutating func add(_ text: String?, at key: String, written: UInt64? = nil) {
        var list = self.versions[key] ?? []
        if !list.isEmpty { list[0].superseded = self.today }
        var id = VersionID.null
        if self.versioning == .enabled {
            id = self.machine.ask(.object(key: bytes(key), .all, limit: 0)).notes.version ?? .null
            #expect(id != .null && !list.contains { $0.id == id })
        }
        list.removeAll { $0.id == id }
        if text != nil || self.versioning != nil {
            list.insert(Version(id: id, text: text, written: written ?? self.today), at: 0)
        }
        self.versions[key] = list
    }

    mutating func step(_ step: Int) throws {
        let key = self.pick(Self.keys)
        switch self.random.below(20) {
        case 0..<6:
            self.machine.upload(key, "\(step)", at: self.now)
            self.add("\(step)", at: key)
        case 6:
            self.machine.run(.remove([bytes(key)], .none), at: self.now)
            self.add(nil, at: key)
        case 7:
            self.versioning = self.pick([Versioning.enabled, .enabled, .suspended])
            self.machine.setVersioning(self.versioning!)
        case 8:
            guard case .snapshots(let taken) = self.machine.run(.snapshot(label: "\(step)")) else { return }
            self.snapshots.append(("\(step)", taken[0].number, self.currentTexts))
        case 9 where !self.snapshots.isEmpty:
            let label = self.pick(self.snapshots).label
            self.machine.run(.dropSnapshot(label: label))
            self.machine.idle(from: self.now)
            self.snapshots.removeAll { $0.label == label }
        case 10: self.machine = try .restored(self.machine.wholeCheckpoint())
        case 11: self.passDay()
        default:
            let all = self.machine.allVersions()
            if !all.isEmpty { self.change(self.pick(all), other: key) }
        }
    }

    private mutating func change(_ version: VersionPage.Version, other: String) {
        let (key, number) = (String(decoding: version.key, as: UTF8.self), version.file.number)
        guard let known = self.versions[key]?.first(where: { $0.id == version.id }) else { return }
        switch version.isDeleteMarker ? 4 : self.random.below(5) {
        case 0:
            let source = ContentSource.file(key: version.key, number: number, offset: 0, length: version.file.size)
            self.machine.run(.write(source, to: .object(key: bytes(other), .none), .none, metadata: []), at: self.now)
            self.add(known.text, at: other)
        case 1: self.machine.run(.describe(key: version.key, number: number, metadata: [1]))
        case 2 where version.isLatest && key != other:
            self.machine.run(.rename(key: version.key, number: number, to: bytes(other)), at: self.now)
            self.add(known.text, at: other, written: known.written)
            self.add(nil, at: key)
        case 3 where version.isLatest:
            self.machine.run(.unlink(key: version.key, number: number), at: self.now)
            self.add(nil, at: key)
        default:
            self.machine.run(.removeVersions([ObjectName(version.key, version: version.id)], .none))
            self.versions[key]?.removeAll { $0.id == version.id }
        }
    }

    private mutating func passDay() {
        self.today += 1
        let (prefix, kept, today) = (self.pick(["", "a/"]), self.pick([0, 1, 2]), self.today)
        self.machine.setRule(at: self.now) {
            ($0.prefix, $0.days, $0.noncurrentDays, $0.keptVersions) = (bytes(prefix), 1, 2, UInt32(kept))
        }
        self.machine.idle(from: self.now)
        for key in Self.keys where key.hasPrefix(prefix) {
            if let current = self.versions[key]?.first, current.text != nil, current.written + 1 < today {
                self.add(nil, at: key)
            }
            var list = self.versions[key, default: []].enumerated().filter {
                $0.offset <= kept || $0.element.superseded + 2 >= today
            }.map(\.element)
            if list.count == 1, list[0].text == nil, list[0].written + 1 < today { list = [] }
            self.versions[key] = list
        }
    }

    mutating func compare() throws {
        let limit: UInt32 = self.pick([1, 3, 1000])
        let listed = self.machine.allVersions(.init(limit: limit))
        let expected = Self.keys.flatMap { self.versions[$0, default: []].enumerated() }
        try #require(listed.map(\.id) == expected.map(\.element.id))
        try #require(listed.map(\.isLatest) == expected.map { $0.offset == 0 })
        try #require(listed.map(self.machine.text(of:)) == expected.map(\.element.text))
        for (_, number, texts) in self.snapshots + [("", 0, self.currentTexts)] {
            let found = Self.keys.map { self.machine.text(.object(key: bytes($0), snapshot: number, .all, limit: 100)) }
            try #require(found == texts)
        }
    }
}

@Suite struct VersioningModelTests {
    @Test(arguments: UInt64(1)...8)
    func versionsSnapshotsAndExpiryAgreeWithAModel(seed: UInt64) throws {
        var trial = Trial(random: Random(seed: seed))
        for step in 0..<200 {
            try trial.step(step)
            try trial.compare()
        }
        // Emptied as clients do it, page by page, it holds no more than a new one.
        let (machine, empty) = (trial.machine, FilesMachine.fresh())
        // A mount leaves empty directories, which go with the next object in them.
        machine.upload("a/c/d")
        _ = machine.allVersions(.init(limit: 2)) { page in
            machine.run(.removeVersions(page.versions.map { ObjectName($0.key, version: $0.id) }, .none))
        }
        for snapshot in trial.snapshots { machine.run(.dropSnapshot(label: snapshot.label)) }
        machine.run(.configure(.lifecycle, nil))
        machine.idle(from: trial.now)
        // The root directory keeps the time of its last change.
        empty.put([1], [])
        empty.run(.remove([[1]], .none))
        for each in [machine, empty] { each.setVersioning(.enabled) }
        #expect(machine.wholeCheckpoint().joined().count == empty.wholeCheckpoint().joined().count)
    }
}
