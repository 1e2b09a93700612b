internal import Replication

/// Where the daily pass of the lifecycle rules stands.
struct Sweep {
    enum Phase: UInt8 { case objects, history, uploads }

    /// Of the next step.
    var due: WallTime
    var phase = Phase.objects
    /// The phase goes on from here.
    var position: [UInt8] = []
}

/// Applies the lifecycle rules, a few keys with each entry of the log. One step both judges and deletes, by the entry's time. So no
/// write and no change of the rules can come in between, and no single node's clock has a say.
extension FilesMachine {
    /// Of one step: keys that are examined, and pieces of files that are freed.
    private static let sweepWork = 256
    /// Between steps, so that a busy bucket does not pay for one with each write.
    private static let sweepPause: UInt64 = 20_000_000

    /// Nil unless a rule is enabled.
    var sweep: Sweep? {
        get {
            guard let bytes = self.map[Key.sweep], bytes.count > 8, let phase = Sweep.Phase(rawValue: bytes[8]) else {
                return nil
            }
            return Sweep(due: WallTime(nanoseconds: bytes.word(at: 0)), phase: phase, position: Array(bytes[9...]))
        }
        set {
            self.map[Key.sweep] = newValue.map {
                [UInt8](words: $0.due.nanoseconds) + [$0.phase.rawValue] + $0.position
            }
        }
    }

    /// Only commands have a version, and a step also comes with entries that have none. So the state notes what commands have shown.
    func noteVersionForSweeps() {
        guard self.sharesFiles, !self.lifecycle.rules.isEmpty, self.map[Key.sweepSharesFiles] == nil else { return }
        self.map[Key.sweepSharesFiles] = [1]
    }

    /// For a state that is rebuilt from an archive, and that no node has loaded yet. Returns whether any rule was enabled.
    package func disableLifecycle() throws -> Bool {
        guard let sweep else { return false }
        try self.configure(.lifecycle, self.lifecycle.disabled.encoded, at: sweep.due)
        return true
    }

    func expire(at now: WallTime) {
        guard !self.lifecycle.rules.isEmpty, var sweep = self.sweep, sweep.due <= now else { return }
        self.sharesFiles = self.map[Key.sweepSharesFiles] != nil
        var work = 0
        while work < Self.sweepWork {
            let entriesBefore = self.map.count
            let examined =
                switch sweep.phase {
                case .objects: self.examineObject(from: sweep.position, at: now)
                case .history: self.examineHistory(from: sweep.position, at: now, work: &work)
                case .uploads: self.examineUpload(from: sweep.position, at: now)
                }
            work += 1 + max(0, entriesBefore - self.map.count) / 2
            if let examined {
                sweep.position = examined + [0]
            } else if let next = Sweep.Phase(rawValue: sweep.phase.rawValue + 1) {
                sweep.phase = next
                sweep.position = []
            } else {
                self.sweep = Sweep(due: WallTime(nanoseconds: .seconds(Lifecycle.midnight(days: 0, after: now))))
                return
            }
        }
        sweep.due = WallTime(nanoseconds: now.nanoseconds + Self.sweepPause)
        self.sweep = sweep
    }

    // Each of these returns the position that it examined, or nil at the end.

    private func examineObject(from position: [UInt8], at now: WallTime) -> [UInt8]? {
        var walk = self.names.walk(from: position)
        guard let (key, file) = self.names.next(&walk) else { return nil }
        let object = self.record(file).asObject(moved: walk.moved)
        if let expiry = self.lifecycle.expiry(of: object, at: key), expiry.time <= now.wholeSeconds {
            _ = self.delete(ObjectName(key), .none, at: now)
        }
        return key
    }

    private func examineHistory(from position: [UInt8], at now: WallTime, work: inout Int) -> [UInt8]? {
        guard let (place, value) = self.first(in: Key.histories([]), from: position) else { return nil }
        let entry = HistoryEntry(place, value)
        let isDeleted = self.names.file(at: entry.key) == nil
        if let needed = self.lifecycle.versionsNeeded(toExpire: entry, self.record(entry.file), now: now) {
            // The marker of a deleted key is in the history, but is current.
            let spared = needed + (isDeleted ? 1 : 0)
            work += spared / 4
            if spared == 0 || !self.history(of: entry.key, limit: spared).contains(where: { $0.rank == entry.rank }) {
                self.drop(self.detach(entry))
            }
        }
        if isDeleted, case let rest = self.history(of: entry.key, limit: 2), rest.count == 1,
            self.lifecycle.expires(loneMarker: self.record(rest[0].file), at: entry.key, now: now)
        {
            self.drop(self.detach(rest[0]))
        }
        return place
    }

    private func examineUpload(from position: [UInt8], at now: WallTime) -> [UInt8]? {
        guard let (place, value) = self.first(in: Key.uploads([]), from: position) else { return nil }
        let (key, upload) = Key.keyAndNumber(place)
        if self.lifecycle.aborts(uploadTo: key, begun: WallTime(nanoseconds: value.word(at: 0)), now: now) {
            self.endUpload(upload, key)
        }
        return place
    }

    private func first(in section: [UInt8], from position: [UInt8]) -> ([UInt8], [UInt8])? {
        guard let (place, value) = self.map.first(from: position.isEmpty ? section : position) else { return nil }
        return place.starts(with: section) ? (place, value) : nil
    }
}
