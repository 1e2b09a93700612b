/// Redis's numbers for kinds of values, in its files and dumps. What nobody has written since Redis 2.6, and what modules
/// write, is not among them.
enum RedisKind: UInt8 {
    case string = 0
    case list = 1
    case set = 2
    /// With scores as text.
    case oldSortedSet = 3
    case hash = 4
    case sortedSet = 5
    case ziplistList = 10
    case integerSet = 11
    case ziplistSortedSet = 12
    case ziplistHash = 13
    case ziplists = 14
    /// Of Redis 5, 7.0 and 7.2.
    case oldestStream = 15
    case packedHash = 16
    case packedSortedSet = 17
    case packedList = 18
    case stream = 19
    case packedSet = 20
    case newestStream = 21
    /// Hashes whose fields expire: Valkey's, and Redis's two.
    case valkeyExpiringHash = 22
    case expiringHash = 24
    case packedExpiringHash = 25

    /// Nil if that project has no such kind, or means another by the number.
    init?(_ number: UInt8, from origin: RedisFile.Origin?) {
        guard let kind = RedisKind(rawValue: number), kind.origin ?? origin == origin else { return nil }
        self = kind
    }

    /// Nil if both have it.
    private var origin: RedisFile.Origin? {
        self == .valkeyExpiringHash ? .valkey : self == .expiringHash || self == .packedExpiringHash ? .redis : nil
    }

    var hasExpiringFields: Bool { self.origin != nil }

    /// That a dump of this kind is marked with.
    var version: UInt16 { self.origin.map { UInt16($0.ownVersions.lowerBound) } ?? RedisDump.version }

    var type: ValueType {
        switch self {
        case .string: .string
        case .list, .ziplistList, .ziplists, .packedList: .list
        case .set, .integerSet, .packedSet: .set
        case .hash, .ziplistHash, .packedHash, .valkeyExpiringHash, .expiringHash, .packedExpiringHash: .hash
        case .oldSortedSet, .sortedSet, .ziplistSortedSet, .packedSortedSet: .sortedSet
        case .oldestStream, .stream, .newestStream: .stream
        }
    }

    /// That values of this form are written as.
    init(_ form: Record.Form) {
        switch form.type {
        case .string: self = .string
        case .list: self = .list
        case .set: self = .set
        case .hash: self = form == .expiringHash ? .expiringHash : .hash
        case .sortedSet: self = .sortedSet
        case .stream: self = .stream
        }
    }
}

/// Writes a value of many elements as Redis has it, from the elements of its trees as they lie there.
struct RedisValueWriter {
    let form: Record.Form
    private var stream = RedisStreamWriter()
    private var expiringHash = ExpiringHashWriter()

    init(_ form: Record.Form) { self.form = form }

    mutating func begin(tree: Int, count: Int, into dump: inout RedisDump) {
        guard self.form != .stream else { return self.stream.begin(tree: tree, count: count, into: &dump) }
        if tree == 0, self.form != .expiringHash { dump.put(length: count) }
    }

    mutating func put(_ element: TreeElement, ofTree tree: Int, into dump: inout RedisDump) {
        let (key, value) = (element.key, element.value)
        switch self.form {
        case .automatic, .raw, .text: break
        case .list: dump.put(string: value)
        case .packedHash:
            dump.put(string: key)
            dump.put(string: value)
        case .hash:
            dump.put(string: key.dropFirst(CacheMachine.hashBytes))
            dump.put(string: value)
        case .expiringHash: self.expiringHash.put(element, ofTree: tree)
        case .set: dump.put(string: key.dropFirst(CacheMachine.hashBytes))
        case .integerSet:
            var digits = DecimalText(CacheMachine.integerMember(ofKey: key))
            digits.withBytes { dump.put(string: $0) }
        case .packedSortedSet, .sortedSet:
            // The second tree says the same again.
            guard tree == 0 else { return }
            dump.put(string: key.dropFirst(Score.bytes))
            dump.put(word: Score.read(key).bitPattern)
        case .stream: self.stream.put(element, ofTree: tree, into: &dump)
        }
    }

    /// All trees are written.
    ///
    /// - Parameter now: the cache's date.
    func end(at now: UInt64, _ timescale: Timescale, into dump: inout RedisDump) {
        if self.form == .expiringHash { self.expiringHash.end(at: now, timescale, into: &dump) }
        if self.form == .stream { self.stream.end(timescale, into: &dump) }
    }
}

extension RedisDump.Reader {
    /// Gives the words of a value that is no string and no stream: elements; fields, each with its value; members, each with its
    /// score as text. False where the bytes are something else.
    mutating func words(of kind: RedisKind, _ body: ([UInt8]) -> Void) -> Bool {
        func all(_ words: [[UInt8]]?) -> Bool {
            words?.forEach(body)
            return words != nil
        }
        switch kind {
        case .list, .set, .hash:
            guard var count = self.length(), count <= 1 << 32 else { return false }
            if kind == .hash { count *= 2 }
            for _ in 0..<count {
                guard let word = self.string() else { return false }
                body(word)
            }
            return true
        case .sortedSet, .oldSortedSet:
            guard let count = self.length() else { return false }
            for _ in 0..<count {
                guard let member = self.string(),
                    let score = kind == .sortedSet ? self.word().map(Double.init(bitPattern:)) : self.scoreText(),
                    !score.isNaN
                else { return false }
                body(member)
                body(DoubleText.bytes(score))
            }
            return true
        case .valkeyExpiringHash, .expiringHash, .packedExpiringHash:
            return self.fields(of: kind) { field in
                body(field.name)
                body(field.value)
            }
        case .integerSet: return all(self.string().flatMap(RedisDump.elements(ofIntset:)))
        case .packedHash, .packedSortedSet, .packedSet:
            return self.isPaired(kind, self.string().flatMap(RedisDump.elements(ofListpack:)), all)
        case .ziplistList, .ziplistHash, .ziplistSortedSet:
            return self.isPaired(kind, self.string().flatMap(RedisDump.elements(ofZiplist:)), all)
        case .packedList, .ziplists:
            guard let nodes = self.length() else { return false }
            for _ in 0..<nodes {
                // One element alone, or many packed.
                guard let form = kind == .ziplists ? 2 : self.length(), let bytes = self.string(),
                    all(
                        form == 1
                            ? [bytes]
                            : kind == .ziplists
                                ? RedisDump.elements(ofZiplist: bytes) : RedisDump.elements(ofListpack: bytes))
                else { return false }
            }
            return true
        case .string, .oldestStream, .stream, .newestStream: return false
        }
    }

    private func isPaired(_ kind: RedisKind, _ words: [[UInt8]]?, _ body: ([[UInt8]]?) -> Bool) -> Bool {
        guard let words else { return false }
        switch kind.type {
        case .hash: return words.count % 2 == 0 && body(words)
        case .sortedSet:
            guard words.count % 2 == 0 else { return false }
            for at in stride(from: 1, to: words.count, by: 2) {
                guard words[at].withUnsafeBytes({ Score.parse($0) }) != nil else { return false }
            }
            return body(words)
        default: return body(words)
        }
    }

    private mutating func scoreText() -> Double? {
        switch self.byte() {
        case nil: nil
        case 253: .nan
        case 254: .infinity
        case 255: -.infinity
        case let count?: self.take(Int(count)).flatMap { Score.parse($0) }
        }
    }
}
