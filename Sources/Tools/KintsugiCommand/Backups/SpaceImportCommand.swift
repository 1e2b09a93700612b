import AdminAPI
import ArgumentParser
import Backup
import Cache
import Client
import Replication
import Terminal

extension SpaceCommand {
    struct Import: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "import",
            abstract: "Restore a cache from files, or move a PostgreSQL database in.",
            discussion: """
                Takes what `kintsugi space export` writes, and what Redis (2.6 to 8.8) and Valkey (up to 9.1) save: dump.rdb. The file \
                is validated before anything is written, and compared with the cache afterwards. Keys that have expired \
                since are not restored.
                  kintsugi space import sessions sessions.backup --dir /tmp/k
                  kintsugi space import sessions sessions.backup --replace --dir /tmp/k
                Stop other writers first. An interrupted import leaves partial data: repeat it with --replace.

                From a Redis Cluster, give the files of all masters at once. A key that is in two of them is refused.
                  kintsugi space import sessions a.rdb b.rdb c.rdb --shards 6 --dir /tmp/k

                From a postgresql:// URL it copies that database with its roles, owners, grants and policies into an empty \
                space of kind postgres. It first lists what the space cannot take. It runs psql and pg_dump, which read PGPASSWORD.
                  kintsugi space import shop postgresql://postgres@old/shop --dir /tmp/k
                """)

        @Argument(help: "The space.") var name: String
        @Argument(help: "The file, or the database's URL.") var file: String
        @Argument(help: "Further files for the same cache.") var moreFiles: [String] = []
        @Flag(help: "Delete the space's keys first.") var replace = false
        @Option(help: "Create the space with this many shards.") var shards: Int?
        @Flag(help: "Import a database although the space sorts text by another locale.") var changeLocale = false
        @Option(help: "Leave out an object of the database that the import has listed. May be repeated.") var skip:
            [String] = []
        @OptionGroup var target: Target

        /// Of a command that a node takes, with its head.
        private static let maxCommandBytes = 14 << 20 - 64

        func run() throws {
            if ["postgresql://", "postgres://"].contains(where: self.file.hasPrefix) {
                guard self.moreFiles.isEmpty else { throw CommandFailure.usage("Give one database at a time.") }
                return try self.importDatabase()
            }
            guard self.skip.isEmpty else { throw CommandFailure.usage("--skip is for databases.") }
            let paths = [self.file] + self.moreFiles
            let source = CacheImport(files: try paths.map { try CacheFile($0) })
            let parts = try source.contents(Self.check)
            let contents = CacheFile.Contents(joining: parts)
            for (path, part) in zip(paths, parts) where !part.missingShards.isEmpty {
                let shards = part.missingShards.joined(separator: ", ")
                note("Warning: \(path) was exported with --partial, and lacks the keys of \(shards).")
            }
            let space = try self.space(for: contents)
            try SpaceCommand.mustBeCache(space)
            if self.replace { try SpaceCommand.mustNotBeProtected(space) }
            guard self.shards == nil || self.shards == space.shards?.count else {
                let reason =
                    space.number == 0 ? "cannot be sharded:" : "exists with another number of shards: drop it first, or"
                throw CommandFailure(code: 1, message: "\(self.name) \(reason) name a new space.")
            }
            // The space `default` has 16 databases, any other one.
            let number = space.number == 0 ? nil : space.number
            for (path, part) in zip(paths, parts) {
                guard let highest = part.databases.max(), highest > (number == nil ? 15 : 0) else { continue }
                throw CommandFailure(
                    code: 1,
                    message:
                        "\(path) has keys in database \(highest). Only the space 'default' has several: 0 to 15.")
            }
            try Self.checkQuota(of: space, for: source)
            if !space.leaderless.isEmpty { note("waiting for a leader of \(space.leaderless.joined(separator: ", "))") }
            let sender = CacheSender(addresses: try CacheAddresses(self.target), number: number)
            try sender.makeRoom(in: self.name, replaces: self.replace)
            try Self.send(source, by: sender)
            SpaceCommand.report(self.name, self.file, contents, self.target) { "imported \($0), as of \($1)" }
        }

        /// A new space gets the number that it had under this name, because applications select it by that.
        private func space(for contents: CacheFile.Contents) throws -> SpaceInfo {
            let former = contents.space.flatMap { $0.name == self.name ? $0.number : nil }
            var settings = SpaceSettings()
            settings.shards = self.shards
            if let former, try SpaceCommand.space(named: self.name, self.target) == nil {
                var settings = settings
                settings.number = former
                // Refused if the number is taken, or the nodes are of an earlier release.
                _ = try? self.target.ask(.space(.create(name: self.name, kind: nil, settings: settings)))
            }
            let space = try SpaceCommand.space(making: self.name, settings, self.target)
            if let former, let number = space.number, number != former {
                note(
                    "Warning: \(self.name) had the number \(former), and has \(number) here. Change its clients' URLs.")
            }
            return space
        }

        private static func checkQuota(of space: SpaceInfo, for source: CacheImport) throws {
            guard let quota = space.maxmemory, let policy = space.maxmemory_policy.flatMap(EvictionPolicy.init),
                !policy.evictsKeys(withExpiry: false)
            else { return }
            let needed = try source.leastMemory(withExpiringKeys: !space.evicts)
            guard needed > quota else { return }
            throw CommandFailure(
                code: 1,
                message:
                    "The import needs at least \(size(needed)), and the quota of \(space.name) is \(size(quota)): "
                    + "raise it with `kintsugi space alter --maxmemory`. Nothing was changed.")
        }

        private static func send(_ source: CacheImport, by sender: CacheSender) throws {
            var writing = Progress("imported")
            var comparing = Progress("compared")
            let evicted: Int
            do {
                defer {
                    writing.end()
                    comparing.end()
                }
                evicted = try sender.load(source.forEach) { step in
                    switch step {
                    case .written(let bytes): writing.show(bytes)
                    case .compared(let bytes): comparing.show(bytes)
                    }
                }
            } catch let error as ClientError {
                let reason = error.description.hasSuffix(".") ? String(error.description.dropLast()) : error.description
                throw CommandFailure(code: 1, message: "\(reason). The space holds a part of the file.")
            }
            if evicted > 0 { note("Warning: the cache has evicted \(evicted) of the file's keys.") }
        }

        /// Whether a node takes it.
        private static func check(_ value: RedisFile.Value) throws {
            guard value.isLarge else { return }
            try value.forEachCommand { words in
                guard words.reduce(0, { $0 + $1.count + 8 }) <= Self.maxCommandBytes else {
                    let name = String(decoding: value.key.prefix(100), as: UTF8.self)
                    throw RedisFile.Malformed(description: "'\(name)' has an element of more than 14 MiB")
                }
            }
        }
    }
}
