import Replication

extension CommandTable {
    static let fieldExpiry: [CommandSpec] = [
        CommandSpec(.hexpire, "hexpire", -6, .write, keys: (1, 1, 1)),
        CommandSpec(.hpexpire, "hpexpire", -6, .write, keys: (1, 1, 1)),
        CommandSpec(.hexpireat, "hexpireat", -6, .write, keys: (1, 1, 1)),
        CommandSpec(.hpexpireat, "hpexpireat", -6, .write, keys: (1, 1, 1)),
        CommandSpec(.httl, "httl", -5, .read, keys: (1, 1, 1)),
        CommandSpec(.hpttl, "hpttl", -5, .read, keys: (1, 1, 1)),
        CommandSpec(.hexpiretime, "hexpiretime", -5, .read, keys: (1, 1, 1)),
        CommandSpec(.hpexpiretime, "hpexpiretime", -5, .read, keys: (1, 1, 1)),
        CommandSpec(.hpersist, "hpersist", -5, .write, keys: (1, 1, 1)),
        CommandSpec(.hgetex, "hgetex", -5, .write, keys: (1, 1, 1)),
        CommandSpec(.hsetex, "hsetex", -6, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.hgetdel, "hgetdel", -5, .write, keys: (1, 1, 1)),
    ]
}

/// How a command gives a time.
enum TimeForm {
    case seconds, milliseconds, secondsSince1970, millisecondsSince1970

    /// Of the options EX, PX, EXAT and PXAT.
    fileprivate init?(option: UnsafeRawBufferPointer) {
        let options: [(StaticString, TimeForm)] = [
            ("ex", .seconds), ("px", .milliseconds), ("exat", .secondsSince1970), ("pxat", .millisecondsSince1970),
        ]
        guard let form = options.first(where: { spells(option, $0.0) })?.1 else { return nil }
        self = form
    }

    /// In milliseconds.
    fileprivate var unit: UInt64 { self == .seconds || self == .secondsSince1970 ? 1000 : 1 }
    fileprivate var isAbsolute: Bool { self == .secondsSince1970 || self == .millisecondsSince1970 }
}

/// What the commands answer for each field.
private enum FieldOutcome: Int64 {
    case absent = -2
    case withoutExpiry = -1
    case conditionFails = 0
    case changed = 1
    case deleted = 2
}

/// NX, XX, GT and LT. No expiry counts as one infinitely far away.
private struct ExpiryCondition {
    var needsNone = false
    var needsOne = false
    var needsLater = false
    var needsEarlier = false

    /// False for another word.
    mutating func take(_ word: UnsafeRawBufferPointer) -> Bool {
        switch word {
        case _ where spells(word, "nx"): self.needsNone = true
        case _ where spells(word, "xx"): self.needsOne = true
        case _ where spells(word, "gt"): self.needsLater = true
        case _ where spells(word, "lt"): self.needsEarlier = true
        default: return false
        }
        return true
    }

    func check() throws(CommandError) {
        if self.needsNone, self.needsOne || self.needsLater || self.needsEarlier {
            throw CommandError("ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        if self.needsLater, self.needsEarlier {
            throw CommandError("ERR GT and LT options at the same time are not compatible")
        }
    }

    func allows(_ time: UInt64, after current: UInt64?) -> Bool {
        guard let current else { return !self.needsOne && !self.needsLater }
        return !self.needsNone && !(self.needsLater && time <= current) && !(self.needsEarlier && time >= current)
    }
}

/// The options of HGETEX and HSETEX.
private struct FieldOptions {
    /// Where the number is.
    var time: (form: TimeForm, position: Int)?
    /// PERSIST of HGETEX, or KEEPTTL of HSETEX.
    var hasAlternative = false
    /// XX or NX.
    var keyExists: Bool?
    /// FXX or FNX.
    var fieldsExist: Bool?
    var firstField = 0
}

/// The HEXPIRE family, HGETEX, HSETEX and HGETDEL. Texts and corner cases as in Valkey 9.1.
///
/// All of them may pause between two fields. `long.phase` is 1 once the checks are done and the reply is begun.
extension CacheMachine {
    private static let wrongCount = CommandError(
        "ERR numfields should be greater than 0 and match the provided number of fields")

    // MARK: Arguments

    /// `FIELDS count` stands at `position`. Returns the position of the first field.
    private func firstField(
        after position: Int, wordsEach: Int = 1, orElse failure: CommandError = CacheMachine.wrongCount
    ) throws(CommandError) -> Int {
        guard self.isWord(at: position, "fields"), position + 1 < self.arguments.count else { throw failure }
        let (count, words) = (try self.number(at: position + 1), self.arguments.count - position - 2)
        guard count > 0, words % wordsEach == 0, count == words / wordsEach else { throw failure }
        return position + 2
    }

    /// The expiry as it is stored.
    private func time(at position: Int, _ form: TimeForm, name: StaticString) throws(CommandError) -> UInt64 {
        let given = try self.number(at: position)
        let invalid = CommandError("ERR invalid expire time in '\(name)' command")
        guard given >= 0, given <= FieldExpiries.latest else { throw invalid }
        let time = UInt64(given) * form.unit + (form.isAbsolute ? 0 : self.nowMilliseconds)
        guard time <= FieldExpiries.latest else { throw invalid }
        return form.isAbsolute ? self.expiry(atDate: time) : time
    }

    private func fieldOptions(isOfSet: Bool) throws(CommandError) -> FieldOptions {
        var options = FieldOptions()
        func demand(_ exists: Bool, _ condition: inout Bool?) throws(CommandError) {
            guard condition != !exists else { throw .syntax }
            condition = exists
        }
        guard let end = (1..<self.arguments.count - 1).first(where: { self.isWord(at: $0, "fields") }) else {
            throw Self.wrongCount
        }
        var at = 1
        while at < end {
            if let form = TimeForm(option: self.arguments[at]), at + 1 < end, options.time?.form ?? form == form {
                at += 1
                options.time = (form, at)
            } else if self.isWord(at: at, isOfSet ? "keepttl" : "persist") {
                options.hasAlternative = true
            } else if isOfSet, self.isWord(at: at, "nx") || self.isWord(at: at, "xx") {
                try demand(self.isWord(at: at, "xx"), &options.keyExists)
            } else if isOfSet, self.isWord(at: at, "fnx") || self.isWord(at: at, "fxx") {
                try demand(self.isWord(at: at, "fxx"), &options.fieldsExist)
            } else {
                throw .syntax
            }
            at += 1
        }
        guard options.time == nil || !options.hasAlternative else { throw .syntax }
        options.firstField = try self.firstField(after: end, wordsEach: isOfSet ? 2 : 1)
        return options
    }

    // MARK: Field by field

    /// Answers for each field, and stores the hash if `body` says that it has changed it. False where it pauses.
    private func forEachField(
        from first: Int, _ reply: inout ReplyBuffer,
        _ body: (_ field: UnsafeRawBufferPointer, inout Aggregate, inout ReplyBuffer) -> Bool
    ) throws(CommandError) -> Bool {
        var hash = try self.aggregate(self.arguments[0], .hash) ?? Aggregate(.packedHash)
        if self.long.phase == 0 {
            self.long.phase = 1
            reply.array(self.arguments.count - first)
        }
        var isChanged = false
        let isDone = self.forEachArgument(from: first) { at in
            self.budget -= Work.key
            if body(self.arguments[at], &hash, &reply) { isChanged = true }
            return true
        }
        if isChanged { self.store(hash, at: self.arguments[0], isDone: isDone) }
        return isDone
    }

    /// Gives a field that is there a time, or deletes it if that is over.
    private func expire(_ field: UnsafeRawBufferPointer, at time: UInt64, in hash: inout Aggregate) -> FieldOutcome {
        guard self.deadline(of: time) > self.nowMilliseconds else {
            _ = self.remove(field, from: &hash)
            self.noteFields("hexpired")
            return .deleted
        }
        self.setExpiry(of: field, to: time, in: &hash)
        self.noteFields("hexpire")
        return .changed
    }

    private func persist(_ field: UnsafeRawBufferPointer, in hash: inout Aggregate) -> FieldOutcome {
        guard self.find(field, in: hash) != nil else { return .absent }
        guard self.expiry(of: field, in: hash) != nil else { return .withoutExpiry }
        self.setExpiry(of: field, to: nil, in: &hash)
        self.noteFields("hpersist")
        return .changed
    }

    /// Before anything changes: the values have to fit into a reply that is kept for its client. O(fields).
    private func mustKeepValues(from first: Int, after reply: ReplyBuffer) throws(CommandError) {
        guard self.long.phase == 0, let hash = try self.aggregate(self.arguments[0], .hash) else { return }
        let fields = self.arguments[first...]
        let bytes = fields.reduce(reply.bytes.count) { $0 + 16 + (self.value(of: $1, in: hash)?.count ?? 0) }
        try self.mustKeep(bytes: bytes, count: fields.count)
    }

    // MARK: Commands

    func hexpire(_ form: TimeForm, name: StaticString, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        var condition = ExpiryCondition()
        var at = 2
        while at < self.arguments.count, condition.take(self.arguments[at]) { at += 1 }
        if self.isWord(at: at, "fields") { try condition.check() }
        let first = try self.firstField(after: at)
        let time = try self.time(at: 1, form, name: name)
        return try self.forEachField(from: first, &reply) { field, hash, reply in
            var outcome = FieldOutcome.absent
            if self.find(field, in: hash) != nil {
                let current = self.expiry(of: field, in: hash).map(self.deadline)
                let isAllowed = condition.allows(self.deadline(of: time), after: current)
                outcome = isAllowed ? self.expire(field, at: time, in: &hash) : .conditionFails
            }
            reply.integer(outcome.rawValue)
            return outcome == .changed || outcome == .deleted
        }
    }

    func httl(_ form: TimeForm, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let now = self.readMilliseconds
        return try self.forEachField(from: self.firstField(after: 1, orElse: .syntax), &reply) { field, hash, reply in
            if self.find(field, in: hash) == nil {
                reply.integer(FieldOutcome.absent.rawValue)
            } else if let expiry = self.expiry(of: field, in: hash) {
                let left = max(self.deadline(of: expiry), now) - now
                let milliseconds = form.isAbsolute ? self.timescale.date(of: expiry) : left
                reply.integer(Int64((milliseconds + form.unit / 2) / form.unit))
            } else {
                reply.integer(FieldOutcome.withoutExpiry.rawValue)
            }
            return false
        }
    }

    func hpersist(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        try self.forEachField(from: self.firstField(after: 1), &reply) { field, hash, reply in
            let outcome = self.persist(field, in: &hash)
            reply.integer(outcome.rawValue)
            return outcome == .changed
        }
    }

    func hgetdel(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let first = try self.firstField(after: 1)
        try self.mustKeepValues(from: first, after: reply)
        return try self.forEachField(from: first, &reply) { field, hash, reply in
            if let value = self.value(of: field, in: hash) { reply.bulk(value) } else { reply.null() }
            guard self.remove(field, from: &hash) else { return false }
            self.noteFields("hdel")
            return true
        }
    }

    func hgetex(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let options = try self.fieldOptions(isOfSet: false)
        try self.mustKeepValues(from: options.firstField, after: reply)
        var time: UInt64?
        if let given = options.time { time = try self.time(at: given.position, given.form, name: "hgetex") }
        return try self.forEachField(from: options.firstField, &reply) { field, hash, reply in
            guard let value = self.value(of: field, in: hash) else {
                reply.null()
                return false
            }
            reply.bulk(value)
            guard let time else { return options.hasAlternative && self.persist(field, in: &hash) == .changed }
            _ = self.expire(field, at: time, in: &hash)
            return true
        }
    }

    func hsetex(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let options = try self.fieldOptions(isOfSet: true)
        var hash = try self.aggregate(self.arguments[0], .hash) ?? Aggregate(.packedHash)
        guard self.long.phase > 0 || options.keyExists ?? hash.isStored == hash.isStored else {
            reply.integer(0)
            return true
        }
        var time: UInt64?
        if let given = options.time { time = try self.time(at: given.position, given.form, name: "hsetex") }
        guard self.long.phase > 0 || self.fieldsAreAsDemanded(by: options, in: hash) else {
            reply.integer(0)
            return true
        }
        self.long.phase = 1
        let isDone = self.forEachArgument(from: options.firstField, by: 2) { at in
            _ = self.put(self.arguments[at], self.arguments[at + 1], keepsExpiry: options.hasAlternative, into: &hash)
            self.noteFields("hset")
            if let time { _ = self.expire(self.arguments[at], at: time, in: &hash) }
            return true
        }
        if hash.isStored || !hash.first.isEmpty { self.store(hash, at: self.arguments[0], isDone: isDone) }
        if isDone { reply.integer(1) }
        return isDone
    }

    /// O(fields).
    private func fieldsAreAsDemanded(by options: FieldOptions, in hash: Aggregate) -> Bool {
        guard let exist = options.fieldsExist else { return true }
        return stride(from: options.firstField, to: self.arguments.count, by: 2).allSatisfy { at in
            (self.value(of: self.arguments[at], in: hash) != nil) == exist
        }
    }
}
