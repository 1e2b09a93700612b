/// A field of a hash in a file or a dump.
struct RedisField {
    var name: [UInt8]
    var value: [UInt8]
    /// Milliseconds since 1970.
    var expiry: UInt64?

    /// Valkey takes later times than Redis. They become the latest that there is here.
    init(_ name: [UInt8], _ value: [UInt8], expiry: UInt64?) {
        self.name = name
        self.value = value
        self.expiry = expiry.map { min($0, FieldExpiries.latest) }
    }
}

/// Writes a hash as Redis 7.4 does: eight bytes of its earliest expiry, the number of fields, and for each its expiry, name and
/// value. An expiry is 0 for none, and else 1 more than its distance from the earliest.
///
/// The times come after all fields in a checkpoint, so this holds the whole hash.
struct ExpiringHashWriter {
    private var fields: [(key: [UInt8], value: [UInt8])] = []
    private var expiries: [[UInt8]: UInt64] = [:]

    mutating func put(_ element: TreeElement, ofTree tree: Int) {
        if tree == 0 {
            self.fields.append((Array(element.key), Array(element.value)))
        } else if let (field, time) = FieldExpiries.expiry(in: element) {
            self.expiries[field] = time
        }
    }

    /// Leaves out the fields that are over, unless all are: Redis refuses a hash without fields, and skips one that has expired.
    func end(at now: UInt64, _ timescale: Timescale, into dump: inout RedisDump) {
        let dates = self.expiries.mapValues { timescale.date(of: $0) }
        let alive = self.fields.filter { dates[$0.key] ?? now >= now }
        let fields = alive.isEmpty ? self.fields : alive
        let earliest = fields.compactMap { dates[$0.key] }.min() ?? now
        dump.put(word: earliest)
        dump.put(length: fields.count)
        for (key, value) in fields {
            dump.put(number: dates[key].map { $0 - earliest + 1 } ?? 0)
            dump.put(string: key.dropFirst(CacheMachine.hashBytes))
            dump.put(string: value)
        }
    }
}

extension RedisDump.Reader {
    /// Gives the fields of a hash in which some expire. False where the bytes are something else.
    mutating func fields(of kind: RedisKind, _ body: (RedisField) -> Void) -> Bool {
        guard kind != .valkeyExpiringHash else { return self.valkeyFields(body) }
        guard let earliest = self.word() else { return false }
        guard kind == .expiringHash else { return self.packedFields(body) }
        guard let count = self.length() else { return false }
        for _ in 0..<count {
            guard let distance = self.number(), let name = self.string(), let value = self.string() else {
                return false
            }
            let (time, overflows) = earliest.addingReportingOverflow(distance)
            guard !overflows else { return false }
            body(RedisField(name, value, expiry: distance == 0 ? nil : time - 1))
        }
        return true
    }

    /// A listpack of name, value and time, which is 0 for none.
    private mutating func packedFields(_ body: (RedisField) -> Void) -> Bool {
        guard let words = self.string().flatMap(RedisDump.elements(ofListpack:)), words.count % 3 == 0 else {
            return false
        }
        for at in stride(from: 0, to: words.count, by: 3) {
            guard let time = words[at + 2].withUnsafeBytes(integer), time >= 0 else { return false }
            body(RedisField(words[at], words[at + 1], expiry: time == 0 ? nil : UInt64(time)))
        }
        return true
    }

    /// Their number, and for each its name, its value and eight bytes of time, which is -1 for none.
    private mutating func valkeyFields(_ body: (RedisField) -> Void) -> Bool {
        guard let count = self.length() else { return false }
        for _ in 0..<count {
            guard let name = self.string(), let value = self.string(), let time = self.word(),
                Int64(bitPattern: time) >= -1
            else { return false }
            body(RedisField(name, value, expiry: time == .max ? nil : time))
        }
        return true
    }
}

extension RedisFile.Value {
    /// Gives the fields of a hash in which some expire: those with one expiry together, as many as fit in one command.
    func forEachFieldPage(_ body: ([RedisField], _ expiry: UInt64?) throws -> Void) throws {
        var page: [RedisField] = []
        var pageBytes = 0
        var failure: (any Error)?
        func endPage() {
            let groups = Dictionary(grouping: page, by: \.expiry).sorted { $0.key ?? 0 < $1.key ?? 0 }
            do { for (expiry, fields) in groups { try body(fields, expiry) } } catch { failure = error }
            page = []
            pageBytes = 0
        }
        var reader = RedisDump.Reader(value: self.bytes)
        _ = reader.fields(of: self.kind) { field in
            guard failure == nil else { return }
            page.append(field)
            pageBytes += field.name.count + field.value.count
            if pageBytes >= Self.partBytes || 2 * page.count >= Self.partWords { endPage() }
        }
        endPage()
        if let failure { throw failure }
    }
}
