internal import CScripts
import Replication

extension CommandTable {
    static let functions: [CommandSpec] = [
        CommandSpec(.fcall, "fcall", -3, .write, keyCount: 2),
        CommandSpec(.fcallRO, "fcall_ro", -3, .read, keyCount: 2),
        CommandSpec(.function, "function", -2, .write, grows: true),
    ]
}

/// What is known of a library without its code.
struct FunctionLibrary {
    struct Function {
        var name: [UInt8]
        /// As bits, the lowest first.
        var flags: UInt8
        var description: [UInt8]?

        static let flagNames: [StaticString] = [
            "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
        ]
        var isReadOnly: Bool { self.flags & 1 != 0 }
    }

    var name: [UInt8]
    var functions: [Function] = []

    func function(named name: some Sequence<UInt8>) -> Function? {
        self.functions.first { $0.name.elementsEqual(name, by: Self.areAlike) }
    }

    /// Names of functions are the same in whatever case.
    private static func areAlike(_ a: UInt8, _ b: UInt8) -> Bool {
        a == b || (a ^ b == 0x20 && (0x61...0x7a).contains(a | 0x20))
    }
}

/// Redis's functions: libraries of Lua that are part of the state, in an area of their own with the settings. Each call runs the
/// library's text anew, from equal bytes: its variables do not outlast a call, as they would differ from node to node.
extension CacheMachine {
    private static let libraryMark: UInt8 = 1

    func inDefinitions<Result>(_ body: () -> Result) -> Result {
        self.enter(area: Databases.definitions)
        defer { self.enter(area: Int(self.databases.area[self.database])) }
        return body()
    }

    /// After a restore.
    func gatherDefinitions() {
        self.libraries = []
        guard self.databases.keys[Databases.definitions] > 0 else { return }
        self.inDefinitions {
            for shard in self.firstShard..<self.firstShard + self.shardCount {
                for record in self.shards[shard].sortedRecords() {
                    if record.key.first == Self.libraryMark {
                        self.add(Self.library(record.key.dropFirst(), record.value).library)
                    } else if record.key.elementsEqual(Self.versionKey) {
                        self.definitionsVersion = UInt64(littleEndianBytes: record.value) ?? 0
                    } else {
                        let name = String(decoding: record.key.dropFirst(), as: UTF8.self)
                        _ = self.follow(CacheSetting(rawValue: name), record.value)
                    }
                }
            }
        }
    }

    // MARK: Records: u32 functions, each counted name, u8 flags, u8 whether there is a description, it, counted; code

    /// Of a record of a library; nil for those of settings.
    static func libraryCode(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> [UInt8]? {
        key.first == Self.libraryMark ? Self.library([], value).code : nil
    }

    private static func library(
        _ name: some Sequence<UInt8>, _ value: UnsafeRawBufferPointer
    ) -> (library: FunctionLibrary, code: [UInt8]) {
        var reader = StreamReader(value)
        var library = FunctionLibrary(name: Array(name))
        for _ in 0..<min(reader.number(UInt32.self), UInt32(value.count)) {
            var function = FunctionLibrary.Function(name: Array(reader.counted()), flags: reader.number(UInt8.self))
            let isDescribed = reader.number(UInt8.self) == 1
            let description = Array(reader.counted())
            function.description = isDescribed ? description : nil
            library.functions.append(function)
        }
        return (library, Array(reader.counted()))
    }

    private func code(of library: FunctionLibrary) -> [UInt8] {
        ([Self.libraryMark] + library.name).withUnsafeBytes { key in
            self.inDefinitions { self.lookup(key, touches: false).map { Self.library([], $0.value).code } ?? [] }
        }
    }

    private func store(_ library: FunctionLibrary, code: [UInt8]) {
        var value = StreamBytes()
        value.put(UInt32(library.functions.count))
        for function in library.functions {
            function.name.withUnsafeBytes { value.putCounted($0) }
            value.put(function.flags)
            value.put(UInt8(function.description == nil ? 0 : 1))
            (function.description ?? []).withUnsafeBytes { value.putCounted($0) }
        }
        code.withUnsafeBytes { value.putCounted($0) }
        ([Self.libraryMark] + library.name).withUnsafeBytes { key in
            value.bytes.withUnsafeBytes { value in self.inDefinitions { self.set(key, value, expiry: nil) } }
        }
        self.add(library)
    }

    private func add(_ library: FunctionLibrary) {
        self.libraries.removeAll { $0.name == library.name }
        let at = self.libraries.firstIndex { library.name.lexicographicallyPrecedes($0.name) }
        self.libraries.insert(library, at: at ?? self.libraries.count)
    }

    private func remove(_ library: FunctionLibrary) {
        ([Self.libraryMark] + library.name).withUnsafeBytes { key in _ = self.inDefinitions { self.remove(key) } }
        self.libraries.removeAll { $0.name == library.name }
    }

    // MARK: FCALL

    func fcall(isReadOnly: Bool, _ reply: inout ReplyBuffer) -> Bool {
        self.runScript(&reply) { reply in
            do throws(CommandError) {
                return try self.beginFunction(isReadOnly: isReadOnly)
            } catch {
                reply.error(error.text)
                return nil
            }
        }
    }

    private func beginFunction(isReadOnly: Bool) throws(CommandError) -> ScriptRun {
        var found: (FunctionLibrary, FunctionLibrary.Function)?
        for library in self.libraries {
            if let function = library.function(named: self.arguments[0]) { found = (library, function) }
        }
        guard let (library, function) = found else { throw CommandError("ERR Function not found") }
        guard let keys = integer(self.arguments[1]) else { throw CommandError("ERR Bad number of keys provided") }
        guard keys <= Int64(self.arguments.count - 2) else {
            throw CommandError("ERR Number of keys can't be greater than number of args")
        }
        guard keys >= 0 else { throw CommandError("ERR Number of keys can't be negative") }
        guard !isReadOnly || function.isReadOnly else { throw CommandError(Text.writesInRead) }
        var arguments: [UInt8] = []
        for argument in self.arguments[2...] { CommandCoding.append(argument, into: &arguments) }
        let name = String(decoding: function.name, as: UTF8.self)
        let code = LibraryHeader.code(of: self.code(of: library))
        let pointer = kintsugi_script_new(
            name, code, code.count, arguments, arguments.count, UInt32(self.arguments.count - 2), UInt32(keys),
            self.nextScriptSeed())!
        kintsugi_script_is_library(pointer, name)
        return ScriptRun(
            pointer, .function(name: function.name, keys: keys, arguments: arguments), mayWrite: !function.isReadOnly,
            in: self)
    }

    // MARK: FUNCTION

    func function(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        if self.isWord(at: 0, "load") { return self.loadFunctions(&reply) }
        if self.isWord(at: 0, "delete"), self.arguments.count == 2 {
            let library = self.libraries.first { $0.name.elementsEqual(self.arguments[1]) }
            guard library != nil || self.isRepeatable else { throw CommandError("ERR Library not found") }
            if let library { self.remove(library) }
            reply.ok()
        } else if self.isWord(at: 0, "flush") {
            guard self.arguments.count <= 2 else { throw self.wrongSubcommand() }
            guard self.arguments.count == 1 || self.isWord(at: 1, "sync") || self.isWord(at: 1, "async") else {
                throw CommandError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
            }
            for library in self.libraries { self.remove(library) }
            reply.ok()
        } else if self.isWord(at: 0, "list") {
            try self.listFunctions(&reply)
        } else if self.isWord(at: 0, "stats") {
            // Commands take their turns: when this one has its own, no script runs.
            self.functionStatistics(&reply) { $0.null() }
        } else if self.isWord(at: 0, "kill") {
            throw CommandError("NOTBUSY No scripts in execution right now.")
        } else if self.isWord(at: 0, "dump") {
            var dump = RedisDump()
            for library in self.libraries {
                dump.put(RedisDump.function)
                dump.put(string: self.code(of: library))
            }
            reply.bulk(dump.sealed())
        } else if self.isWord(at: 0, "restore"), self.arguments.count > 1 {
            try self.restoreFunctions()
            reply.ok()
        } else if self.isWord(at: 0, "help") {
            reply.lines(Self.functionHelp)
        } else {
            throw self.wrongSubcommand()
        }
        return true
    }

    func functionStatistics(_ reply: inout ReplyBuffer, running: (inout ReplyBuffer) -> Void) {
        reply.map(2)
        reply.bulk("running_script")
        running(&reply)
        reply.bulk("engines")
        reply.map(1)
        reply.bulk("LUA")
        reply.map(2)
        reply.bulk("libraries_count")
        reply.integer(Int64(self.libraries.count))
        reply.bulk("functions_count")
        reply.integer(Int64(self.libraries.reduce(0) { $0 + $1.functions.count }))
    }

    private func wrongSubcommand() -> CommandError {
        CommandError(
            Array("ERR unknown subcommand or wrong number of arguments for '".utf8)
                + Array(self.arguments[0].prefix(128))
                + Array("'. Try FUNCTION HELP.".utf8))
    }

    private func listFunctions(_ reply: inout ReplyBuffer) throws(CommandError) {
        var hasCode = false
        var pattern: UnsafeRawBufferPointer?
        var at = 1
        while at < self.arguments.count {
            if !hasCode, self.isWord(at: at, "withcode") {
                hasCode = true
            } else if pattern == nil, self.isWord(at: at, "libraryname") {
                at += 1
                guard at < self.arguments.count else { throw CommandError("ERR library name argument was not given") }
                pattern = self.arguments[at]
            } else {
                throw CommandError(Array("ERR Unknown argument ".utf8) + Array(self.arguments[at]))
            }
            at += 1
        }
        let libraries = self.libraries.filter { library in
            pattern.map { pattern in
                library.name.withUnsafeBytes { globMatches(pattern, $0, ignoresCase: true) }
            } ?? true
        }
        reply.array(libraries.count)
        for library in libraries {
            reply.map(hasCode ? 4 : 3)
            reply.bulk("library_name")
            reply.bulk(library.name)
            reply.bulk("engine")
            reply.bulk("LUA")
            reply.bulk("functions")
            reply.array(library.functions.count)
            for function in library.functions { Self.write(function, to: &reply) }
            if hasCode {
                reply.bulk("library_code")
                reply.bulk(self.code(of: library))
            }
        }
    }

    private static func write(_ function: FunctionLibrary.Function, to reply: inout ReplyBuffer) {
        reply.map(3)
        reply.bulk("name")
        reply.bulk(function.name)
        reply.bulk("description")
        if let description = function.description { reply.bulk(description) } else { reply.null() }
        reply.bulk("flags")
        let flags = FunctionLibrary.Function.flagNames.enumerated().filter { function.flags >> $0.offset & 1 == 1 }
        reply.set(flags.count)
        for flag in flags { reply.simple(flag.element) }
    }

    // MARK: Loading

    private func loadFunctions(_ reply: inout ReplyBuffer) -> Bool {
        var replaces = false
        for option in self.arguments.dropFirst().dropLast() {
            guard spells(option, "replace") else {
                reply.error(Array("ERR Unknown option given: ".utf8) + Array(option))
                return true
            }
            replaces = true
        }
        let text = Array(self.arguments.last!)
        let start = reply.bytes.count
        let header: LibraryHeader
        do throws(CommandError) {
            header = try LibraryHeader(text)
            guard replaces || self.isFree(header.name, for: text, among: self.libraries) else {
                throw CommandError("ERR Library '\(String(decoding: header.name, as: UTF8.self))' already exists")
            }
        } catch {
            reply.error(error.text)
            return true
        }
        guard self.runScript(&reply, begin: { _ in self.beginLoading(text) }) else { return false }
        let listed = Array(reply.bytes[min(start, reply.bytes.count)...])
        // What is wrong with it.
        guard listed.first == UInt8(ascii: "*") else { return true }
        reply.bytes.removeSubrange(start...)
        do throws(CommandError) {
            let library = try self.library(header.name, listed: listed, among: self.libraries)
            self.store(library, code: text)
            reply.bulk(header.name)
        } catch {
            reply.error(error.text)
        }
        return true
    }

    /// Whether a library may be loaded without REPLACE.
    private func isFree(_ name: [UInt8], for text: [UInt8], among libraries: [FunctionLibrary]) -> Bool {
        guard let known = libraries.first(where: { $0.name == name }) else { return true }
        return self.isRepeatable && self.code(of: known) == text
    }

    private func beginLoading(_ text: [UInt8]) -> ScriptRun {
        let code = LibraryHeader.code(of: text)
        let pointer = kintsugi_script_new("", code, code.count, nil, 0, 0, 0, 0)!
        kintsugi_script_is_library(pointer, nil)
        return ScriptRun(pointer, .library, mayWrite: false, in: self)
    }

    /// Of what the library's run has said: see `kintsugi_script_is_library`.
    private func library(
        _ name: [UInt8], listed: [UInt8], among others: [FunctionLibrary]
    ) throws(CommandError) -> FunctionLibrary {
        var library = FunctionLibrary(name: name)
        listed.withUnsafeBytes { bytes in
            var at = 1
            func counted() -> [UInt8] {
                let length = Int(bytes.loadUnaligned(fromByteOffset: at, as: UInt32.self))
                defer { at += 4 + length }
                return Array(bytes[at + 4..<at + 4 + length])
            }
            while at < bytes.count {
                let name = counted()
                let (flags, isDescribed) = (bytes[at], bytes[at + 1] == 1)
                at += 2
                let description = counted()
                library.functions.append(
                    FunctionLibrary.Function(name: name, flags: flags, description: isDescribed ? description : nil))
            }
        }
        guard !library.functions.isEmpty else { throw CommandError("ERR No functions registered") }
        for function in library.functions {
            for other in others where other.name != name && other.function(named: function.name) != nil {
                throw CommandError("ERR Function \(String(decoding: function.name, as: UTF8.self)) already exists")
            }
        }
        return library
    }

    private func restoreFunctions() throws(CommandError) {
        guard self.arguments.count <= 3 else { throw self.wrongSubcommand() }
        let flushes = self.isWord(at: 2, "flush")
        let replaces = self.isWord(at: 2, "replace")
        guard self.arguments.count == 2 || flushes || replaces || self.isWord(at: 2, "append") else {
            throw CommandError("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
        }
        guard var dump = self.payload(self.arguments[1]) else {
            throw CommandError("ERR DUMP payload version or checksum are wrong")
        }
        // All or nothing: each is run before the first is kept.
        var known = flushes ? [] : self.libraries
        var loaded: [(FunctionLibrary, [UInt8])] = []
        while !dump.isAtEnd {
            guard dump.byte() == RedisDump.function else { throw CommandError("ERR given type is not a function") }
            guard let text = dump.string() else {
                throw CommandError("ERR failed loading the given functions payload")
            }
            let header = try LibraryHeader(text)
            guard replaces || self.isFree(header.name, for: text, among: known) else {
                throw CommandError("ERR Library \(String(decoding: header.name, as: UTF8.self)) already exists")
            }
            known.removeAll { $0.name == header.name }
            let run = self.beginLoading(text)
            var event = KINTSUGI_SCRIPT_PAUSED
            while event == KINTSUGI_SCRIPT_PAUSED { event = kintsugi_script_run(run.pointer, .max / 2) }
            guard event == KINTSUGI_SCRIPT_DONE else {
                throw CommandError("ERR failed loading the given functions payload")
            }
            let listed = Array(run.output)
            guard listed.first == UInt8(ascii: "*") else {
                throw CommandError(Array(listed.dropFirst().dropLast(2)))
            }
            let library = try self.library(header.name, listed: listed, among: known)
            known.append(library)
            loaded.append((library, text))
        }
        if flushes { for library in self.libraries { self.remove(library) } }
        for (library, text) in loaded { self.store(library, code: text) }
    }

    private static let functionHelp: [StaticString] = [
        "FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "LOAD [REPLACE] <FUNCTION CODE>",
        "    Create a new library with the given library name and code.", "DELETE <LIBRARY NAME>",
        "    Delete the given library.", "LIST [LIBRARYNAME PATTERN] [WITHCODE]",
        "    Return general information on all the libraries:", "    * Library name",
        "    * The engine used to run the Library", "    * Library description", "    * Functions list",
        "    * Library code (if WITHCODE is given)",
        "    It also possible to get only function that matches a pattern using LIBRARYNAME argument.", "STATS",
        "    Return information about the current function running:", "    * Function name",
        "    * Command used to run the function", "    * Duration in MS that the function is running",
        "    If no function is running, return nil", "    In addition, returns a list of available engines.", "KILL",
        "    Kill the current running function.", "FLUSH [ASYNC|SYNC]", "    Delete all the libraries.",
        "    When called without the optional mode argument, the behavior is determined by the",
        "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
        "    * ASYNC: Asynchronously flush the libraries.", "    * SYNC: Synchronously flush the libraries.", "DUMP",
        "    Return a serialized payload representing the current libraries, can be restored using FUNCTION RESTORE command",
        "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
        "    Restore the libraries represented by the given payload, it is possible to give a restore policy to",
        "    control how to handle existing libraries (default APPEND):",
        "    * FLUSH: delete all existing libraries.",
        "    * APPEND: appends the restored libraries to the existing libraries. On collision, abort.",
        "    * REPLACE: appends the restored libraries to the existing libraries, On collision, replace the old",
        "      libraries with the new libraries (notice that even on this option there is a chance of failure",
        "      in case of functions name collision with another library).",
        "HELP", "    Prints this help.",
    ]
}

/// The first line of a library: `#!lua name=mylib`.
private struct LibraryHeader {
    private(set) var name: [UInt8] = []

    init(_ text: [UInt8]) throws(CommandError) {
        guard text.starts(with: "#!".utf8) else { throw CommandError("ERR Missing library metadata") }
        guard let end = text.firstIndex(of: 0x0a) else { throw CommandError("ERR Invalid library metadata") }
        let words = String(decoding: text[2..<end], as: UTF8.self).split(
            omittingEmptySubsequences: false, whereSeparator: { $0 == " " })
        var name: Substring?
        for word in words.dropFirst() where !word.isEmpty {
            guard word.lowercased().hasPrefix("name=") else {
                throw CommandError("ERR Invalid metadata value given: \(word)")
            }
            guard name == nil else {
                throw CommandError("ERR Invalid metadata value, name argument was given multiple times")
            }
            name = word.dropFirst(5)
        }
        guard var name else { throw CommandError("ERR Library name was not given") }
        if name.count > 1, name.first == "\"", name.last == "\"" { name = name.dropFirst().dropLast() }
        let isWord = name.utf8.allSatisfy { byte in
            (0x30...0x39).contains(byte) || (0x61...0x7a).contains(byte | 0x20) || byte == 0x5f
        }
        guard isWord, !name.isEmpty else {
            throw CommandError(
                "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
            )
        }
        guard words[0].lowercased() == "lua" else { throw CommandError("ERR Engine '\(words[0])' not found") }
        self.name = Array(name.utf8)
    }

    /// Without the first line, whose end stays: lines keep their numbers.
    static func code(of text: [UInt8]) -> [UInt8] {
        Array(text[(text.firstIndex(of: 0x0a) ?? text.endIndex)...])
    }
}
