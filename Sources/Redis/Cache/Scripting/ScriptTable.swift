/// The texts of scripts, by their SHA-1. They are part of the state, as records in an area of their own, so EVALSHA finds them at
/// every node and after every restart.
///
/// Two more records there list the names that count against a limit. A script from before version 9 is in neither, and stays.
struct ScriptTable {
    /// With one more, the least recently used gives way, as in Redis 7.4.
    private static let maxEvaluated = 500
    static let maxLoaded = 10_000
    /// An entry before version 9 keeps no script beyond these.
    private static let maxBeforeVersion9 = 10_000

    /// A sorted set, whose scores rise with each use.
    private static var evaluatedKey: UnsafeRawBufferPointer { Self.key("evaluated") }
    /// A set.
    private static var loadedKey: UnsafeRawBufferPointer { Self.key("loaded") }

    fileprivate let machine: CacheMachine

    var count: Int {
        guard self.recordCount > 0 else { return 0 }
        return self.recordCount - self.inArea { [Self.evaluatedKey, Self.loadedKey].compactMap(self.names).count }
    }

    func text(named name: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        let record = self.inArea { self.machine.lookup(name, touches: false) }
        return record?.form.type == .string ? record?.value : nil
    }

    /// - Precondition: it is not in the table.
    func add(evaluated text: UnsafeRawBufferPointer, named name: UnsafeRawBufferPointer) {
        guard !self.machine.isBeforeVersion9 else { return self.addBeforeVersion9(text, named: name) }
        self.inArea {
            self.machine.set(name, text, expiry: nil)
            var evaluated = self.names(Self.evaluatedKey) ?? Aggregate(.sortedSet)
            self.machine.put(name, Self.lastUse(in: evaluated) + 1, old: nil, into: &evaluated)
            if evaluated.count > Self.maxEvaluated {
                self.machine.remove(self.machine.member(of: evaluated.first[0]))
                self.machine.remove(0..<1, from: &evaluated)
            }
            self.machine.store(evaluated, at: Self.evaluatedKey)
        }
    }

    /// Makes a script of EVAL the last to give way.
    func use(_ name: UnsafeRawBufferPointer) {
        guard !self.machine.isBeforeVersion9 else { return }
        self.inArea {
            guard var evaluated = self.names(Self.evaluatedKey), let used = self.machine.score(of: name, in: evaluated),
                used < Self.lastUse(in: evaluated)
            else { return }
            self.machine.put(name, Self.lastUse(in: evaluated) + 1, old: used, into: &evaluated)
            self.machine.store(evaluated, at: Self.evaluatedKey)
        }
    }

    /// Keeps a script until `removeAll`, also one that EVAL has added. False at the limit, where nothing changes.
    func load(_ text: UnsafeRawBufferPointer, named name: UnsafeRawBufferPointer) -> Bool {
        let isKnown = self.text(named: name) != nil
        guard !self.machine.isBeforeVersion9 else {
            if !isKnown { self.addBeforeVersion9(text, named: name) }
            return true
        }
        return self.inArea {
            var evaluated = self.names(Self.evaluatedKey) ?? Aggregate(.sortedSet)
            if isKnown, self.machine.score(of: name, in: evaluated) == nil { return true }
            var loaded = self.names(Self.loadedKey) ?? Aggregate(.set)
            guard loaded.count < Self.maxLoaded else { return false }
            if self.machine.removeScoredMember(name, from: &evaluated) {
                self.machine.store(evaluated, at: Self.evaluatedKey)
            } else {
                self.machine.set(name, text, expiry: nil)
            }
            _ = self.machine.add(name, to: &loaded)
            self.machine.store(loaded, at: Self.loadedKey)
            return true
        }
    }

    func removeAll() {
        self.inArea {
            for shard in self.machine.shards(ofAll: false) { self.machine.flush(shard: shard, withAllOthers: false) }
        }
    }

    private func addBeforeVersion9(_ text: UnsafeRawBufferPointer, named name: UnsafeRawBufferPointer) {
        if self.recordCount < Self.maxBeforeVersion9 { self.inArea { self.machine.set(name, text, expiry: nil) } }
    }

    private var recordCount: Int { self.machine.databases.keys[Databases.scripts] }

    private func inArea<Result>(_ body: () -> Result) -> Result {
        self.machine.enter(area: Databases.scripts)
        defer { self.machine.enter(area: Int(self.machine.databases.area[self.machine.database])) }
        return body()
    }

    private func names(_ key: UnsafeRawBufferPointer) -> Aggregate? {
        self.machine.lookup(key, touches: false).map(self.machine.aggregate)
    }

    private static func lastUse(in evaluated: Aggregate) -> Double {
        evaluated.first.isEmpty ? 0 : Score.read(evaluated.first[evaluated.count - 1].key)
    }

    private static func key(_ text: StaticString) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    }
}

extension CacheMachine {
    var scripts: ScriptTable { ScriptTable(machine: self) }
}
