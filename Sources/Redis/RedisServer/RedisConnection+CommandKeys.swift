import Cache

/// COMMAND GETKEYS and GETKEYSANDFLAGS.
extension RedisConnection {
    func getKeys(_ arguments: RedisArguments, withFlags: Bool = false) {
        guard let spec = CommandTable.spec(named: arguments[2]), spec.id != .kintsugi else {
            return self.fail("ERR Invalid command specified")
        }
        let given = arguments.count - 2
        var isAccepted = spec.accepts(argumentCount: given - 1)
        var hasKeys = spec.keys.first > 0 || spec.keyCount > 0 || spec.id == .xread || spec.id == .xreadgroup
        if CommandTable.hasSubcommands(spec.id), given > 1 {
            guard let subcommand = CommandTable.subcommand(of: spec.id, named: arguments[3]) else {
                return self.fail("ERR Invalid command specified")
            }
            isAccepted = subcommand.accepts(argumentCount: given - 1)
            hasKeys = hasKeys && !spells(arguments[3], "help")
        }
        guard hasKeys else { return self.fail("ERR The command has no key arguments") }
        guard isAccepted else { return self.fail("ERR Invalid number of arguments specified for command") }
        guard let keys = Self.keys(of: spec, arguments, given) else {
            return self.fail("ERR Invalid arguments specified for command")
        }
        let flags = withFlags ? Self.keyFlags(of: spec, arguments, given) : [:]
        self.answer { reply in
            reply.array(keys.count)
            for key in keys {
                if withFlags { reply.array(2) }
                reply.bulk(arguments[2 + key])
                guard withFlags else { continue }
                // Only the word STORE tells of those that no specification finds.
                let words = flags[key] ?? [Array("OW".utf8), Array("update".utf8)]
                reply.set(words.count)
                for word in words { reply.simple(word) }
            }
        }
    }

    /// Places of the keys, counted from the command's name; nil where the words make no sense.
    private static func keys(of spec: CommandSpec, _ arguments: RedisArguments, _ given: Int) -> [Int]? {
        if spec.id == .xread || spec.id == .xreadgroup {
            guard let streams = (1..<given).first(where: { arguments.isWord(2 + $0, "streams") }) else { return nil }
            return Array(streams + 1..<streams + 1 + (given - streams - 1) / 2)
        }
        if spec.keyCount > 0 {
            let count = integer(arguments[2 + spec.keyCount]) ?? -1
            // Scripts may do without.
            let least = spec.keyCount == 2 && spec.keys.first == 0 && !spec.id.blocks ? 0 : 1
            guard count >= least, count < given - spec.keyCount else { return nil }
            // Where it stores comes first.
            let first = spec.keyCount + 1
            return (spec.keys.first > 0 ? [spec.keys.first] : []) + Array(first..<first + Int(count))
        }
        let last = spec.keys.last < 0 ? given + spec.keys.last : spec.keys.last
        return Array(stride(from: spec.keys.first, through: last, by: spec.keys.step))
            + Self.target(of: spec.id, arguments, given)
    }

    /// Where SORT and its like store, if they do: the last that is named.
    private static func target(of id: CommandID, _ arguments: RedisArguments, _ given: Int) -> [Int] {
        guard [.sort, .georadius, .georadiusbymember].contains(id) else { return [] }
        var target: [Int] = []
        var at = id == .sort ? 2 : 5
        while at + 1 < given {
            let word = arguments[2 + at]
            if spells(word, "store") || id != .sort && spells(word, "storedist") {
                target = [at + 1]
                at += 1
            } else if id == .sort, spells(word, "limit") {
                at += 2
            } else if id == .sort, spells(word, "get") || spells(word, "by") {
                at += 1
            }
            at += 1
        }
        return target
    }

    /// What the command does with the key at each place, by its key specifications (COMMAND INFO).
    private static func keyFlags(
        of spec: CommandSpec, _ arguments: RedisArguments, _ given: Int
    ) -> [Int: [[UInt8]]] {
        var name = Array("\(spec.name)".utf8)
        if CommandTable.hasSubcommands(spec.id) { name += Array("|\(arguments.text(3).lowercased())".utf8) }
        var flags: [Int: [[UInt8]]] = [:]
        for keys in CommandTexts.all.information[name]?.elements[8].elements ?? [] {
            guard let search = keys["begin_search"], let find = keys["find_keys"]?["spec"] else { continue }
            var first = search["spec"]?["index"]?.number ?? 0
            if let keyword = search["spec"]?["keyword"]?.bytes {
                let found = (1..<given).first { at in
                    arguments.text(2 + at).lowercased() == String(decoding: keyword, as: UTF8.self).lowercased()
                }
                guard let found else { continue }
                first = found + 1
            }
            guard first > 0 else { continue }
            var places = first..<first
            if let last = find["lastkey"]?.number {
                places = first..<max(first, last < 0 ? given + last : first + last) + 1
                if let limit = find["limit"]?.number, limit > 1, last < 0 {
                    places = first..<first + (given - first) / limit
                }
            } else if let at = find["keynumidx"]?.number, first + at < given,
                let count = integer(arguments[2 + first + at]), let key = find["firstkey"]?.number
            {
                places = first + key..<first + key + Int(max(0, min(count, Int64(given))))
            }
            let words = Self.words(of: keys["flags"]?.elements.map(\.bytes) ?? [], spec.id, arguments)
            for place in places { flags[place] = words }
        }
        return flags
    }

    /// Some commands only write, or only read, where they are not asked for more.
    private static func words(of flags: [[UInt8]], _ id: CommandID, _ arguments: RedisArguments) -> [[UInt8]] {
        let variable = Array("variable_flags".utf8)
        guard flags.contains(variable) else { return flags }
        func has(_ words: StaticString...) -> Bool {
            (4..<max(4, arguments.count)).contains { at in words.contains { arguments.isWord(at, $0) } }
        }
        if id == .set, !has("get") { return [Array("OW".utf8), Array("update".utf8)] }
        if id == .bitfield, !has("set", "incrby") { return [Array("RO".utf8), Array("access".utf8)] }
        return flags.filter { $0 != variable }
    }
}

extension ReplyNotation {
    /// Of a map.
    fileprivate subscript(name: StaticString) -> ReplyNotation? {
        let elements = self.elements
        return stride(from: 0, to: elements.count - 1, by: 2).first { at in
            elements[at].bytes.withUnsafeBytes { spells($0, name) }
        }.map { elements[$0 + 1] }
    }

    fileprivate var number: Int? { if case .integer(let value) = self { Int(value) } else { nil } }
}
