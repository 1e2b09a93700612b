import ByteText
import Cache
import Glibc
import Terminal

/// The files that go into one cache, such as those of a Redis Cluster's masters.
struct CacheImport {
    /// What a key takes in memory beside its name and value.
    private static let leastBytesPerKey = 16
    /// The most that RESTORE takes beside the key and the value: an expiry, a checksum and options.
    private static let restoreArgumentBytes = 40

    let files: [CacheFile]

    private struct Key: Hashable {
        let database: Int
        let name: [UInt8]

        init(_ value: RedisFile.Value) { (self.database, self.name) = (value.database, value.key) }
    }

    func forEach(_ body: (RedisFile.Part) throws -> Void) throws {
        for file in self.files { try file.forEach(body) }
    }

    /// A low estimate of the quota that its keys need. The largest is left out, since one write may exceed a quota.
    func leastMemory(withExpiringKeys: Bool) throws -> Int {
        let now = UInt64(time(nil)) * 1000
        var total = 0
        var largest = 0
        try self.forEach { part in
            guard case .value(let value) = part else { return }
            if let expiry = value.expiry, !withExpiringKeys || expiry <= now { return }
            var sent = 0
            try value.forEachCommand { words in sent += words.dropFirst(2).reduce(0) { $0 + $1.count } }
            // A large value is sent as text, which may be longer than its form in memory.
            let bytes = value.key.count + (value.isLarge ? sent / 2 : max(0, sent - Self.restoreArgumentBytes))
            total += bytes + Self.leastBytesPerKey
            largest = max(largest, bytes)
        }
        return total - largest
    }

    /// Returns the contents of each file. Throws if one is damaged, or two contradict each other. Several files take 8
    /// bytes of memory for each key, because the keys' hashes are kept to find a key that two files have.
    func contents(_ body: (RedisFile.Value) throws -> Void) throws -> [CacheFile.Contents] {
        guard self.files.count > 1 else { return try self.files.map { try $0.contents(body) } }
        var hashes: [Int] = []
        let contents = try self.files.map { file in
            try file.contents { value in
                hashes.append(Key(value).hashValue)
                try body(value)
            }
        }
        hashes.sort()
        try self.refuseConflicts(suspects: Set(zip(hashes, hashes.dropFirst()).filter { $0 == $1 }.map(\.0)))
        return contents
    }

    /// Every master has the same libraries, so those may repeat.
    ///
    /// - Parameter suspects: the hashes that several keys have.
    private func refuseConflicts(suspects: Set<Int>) throws {
        var keys: [Key: CacheFile] = [:]
        var libraries: [[UInt8]: (code: [UInt8], file: CacheFile)] = [:]
        for file in self.files {
            func conflict(with other: CacheFile, _ what: String, _ name: [UInt8]) -> CommandFailure {
                let name = String(decoding: name.prefix(100), as: UTF8.self).escapedForTerminal()
                return CommandFailure(
                    code: 1,
                    message: "\(other.path) and \(file.path) \(what) '\(name)'. Nothing was changed. "
                        + "Give one file of each master, saved while nothing changes and no slots move.")
            }
            try file.forEach { part in
                if case .value(let value) = part, suspects.contains(Key(value).hashValue),
                    let other = keys.updateValue(file, forKey: Key(value))
                {
                    throw conflict(with: other, "both have the key", value.key)
                }
                if case .function(let code) = part, let name = Self.name(ofLibrary: code),
                    let other = libraries.updateValue((code, file), forKey: name), other.code != code
                {
                    throw conflict(with: other.file, "differ in the library", name)
                }
            }
        }
    }

    /// From its first line, `#!lua name=NAME`.
    private static func name(ofLibrary code: [UInt8]) -> [UInt8]? {
        let words = code.prefix { $0 != UInt8(ascii: "\n") }.split { $0 <= UInt8(ascii: " ") }
        return words.first { $0.starts(with: "name=".utf8) }.map { Array($0.dropFirst("name=".count)) }
    }
}

extension CacheFile.Contents {
    /// As of the oldest.
    init(joining parts: [Self]) {
        self.init(time: parts.compactMap(\.time).min(), space: parts.compactMap(\.space).first)
        for part in parts {
            self.keys += part.keys
            self.bytes += part.bytes
            self.databases.formUnion(part.databases)
            self.missingShards += part.missingShards
        }
    }
}
