package import Files
package import Formats
import Journal
import Logging
import NIOCore
package import Replication
import Synchronization

/// What becomes of copies that rot.
package enum ChunkRot: Sendable {
    case found
    /// Other copies are in their places, or nothing names them any more.
    /// - what: the objects that they belong to, in words.
    case repaired(copies: Int, bytes: Int, what: String)
}

struct DamagedCopy: Hashable, Sendable {
    var group: GroupID
    var name: ChunkName
}

/// A damaged copy is as good as none: the next comparison misses it, and fetches another (`ChunkStore+Upkeep`). All that is done
/// here is to look for damage where nobody reads, and to keep account.
extension ChunkStore: ScrubbedFiles {
    package var filesMissingAtStart: Int { self.disk.missingAtStart }
    package var writeFault: JournalFault? { self.disk.writeFault }

    package var atRest: [(file: UInt32, bytes: Int)] {
        let indexBytes = self.disk.state.withLock { $0.indexBytes ?? 0 }
        return (indexBytes > 0 ? [(ChunkDisk.indexFile, indexBytes)] : []) + self.disk.atRest
    }

    package func check(_ file: UInt32, pace: @escaping (Int) throws -> Void) throws {
        guard file != ChunkDisk.indexFile else { return try self.checkIndex(pace: pace) }
        try self.disk.check(file, pace: pace) { self.foundDamage(to: $0, in: $1, at: $2) }
    }

    private func checkIndex(pace: @escaping (Int) throws -> Void) throws {
        try self.disk.checkIndex(pace: pace) {
            self.logger.error("the index of the chunks is corrupt; writing it anew")
            self.rot(.found)
        } repaired: { [rot] bytes in
            rot(.repaired(copies: 1, bytes: bytes, what: "the index of the chunks"))
        }
    }

    func foundDamage(to name: ChunkName, in group: GroupID, at place: String) {
        self.logger.error("corrupt chunk; fetching it from another node", metadata: ["where": "\(place)"])
        self.noteDamage(to: [(group, name)])
    }

    func foundVanished(_ chunks: [(group: GroupID, name: ChunkName)], with file: String) {
        self.logger.error(
            "a file of chunks has vanished; its chunks are fetched again",
            metadata: ["file": "\(file)", "chunks": "\(chunks.count)"])
        self.noteDamage(to: chunks)
    }

    private func noteDamage(to chunks: [(group: GroupID, name: ChunkName)]) {
        // Under the lock, so that no repair is reported before its damage.
        self.withState { state in
            for (group, name) in chunks where state.damaged.insert(DamagedCopy(group: group, name: name)).inserted {
                self.rot(.found)
            }
        }
        for group in Set(chunks.map(\.group)) {
            let upkeep = self.upkeep(of: group)
            upkeep.isDamaged.store(true, ordering: .relaxed)
            self.chunkLoop.execute { upkeep.alarm.ring() }
        }
    }

    /// Reports the damaged copies that have been replaced or removed, by whatever means.
    func reportRepairs(in group: GroupID, _ space: String) async {
        let repaired = self.withState { state -> [(name: ChunkName, bytes: Int)] in
            let repaired = state.damaged.filter { $0.group == group }.compactMap { copy in
                self.disk.repairedBytes(of: copy.name, in: group).map { (name: copy.name, bytes: $0) }
            }
            for (name, _) in repaired { state.damaged.remove(DamagedCopy(group: group, name: name)) }
            return repaired
        }
        guard !repaired.isEmpty else { return }
        let bytes = repaired.reduce(0) { $0 + $1.bytes }
        let parts = (try? await self.parts(in: repaired.map(\.name), of: group)) ?? []
        // One object's parts come one after the other.
        var names: [String] = []
        for part in parts {
            let bucket = part.snapshot.isEmpty ? space : "\(space)_\(part.snapshot)"
            let name = "\(bucket)/\(String(decoding: part.key, as: UTF8.self))"
            if names.last != name { names.append(name) }
        }
        let what = names.isEmpty ? "\(space), of no object" : Self.text(names)
        self.logger.notice("corrupt chunks repaired", metadata: ["of": "\(what)", "bytes": "\(bytes)"])
        self.rot(.repaired(copies: repaired.count, bytes: bytes, what: what))
    }

    /// What a line of an incident takes.
    private static let maxTextBytes = 150

    private static func text(_ names: [String]) -> String {
        var text = ""
        for (at, name) in names.enumerated() {
            if at > 0, text.utf8.count + name.utf8.count > Self.maxTextBytes {
                return text + " and \(names.count - at) more"
            }
            text += (at > 0 ? ", " : "") + String(name.prefix(Self.maxTextBytes / 2))
        }
        return text
    }

    /// What lies in any of them, of all objects.
    package func parts(in chunks: [ChunkName], of group: GroupID) async throws -> [FilesReply.FilePart] {
        var parts: [FilesReply.FilePart] = []
        var next: ContentPosition? = ContentPosition()
        while let position = next {
            let reply = try await self.client().ask(.owners(of: chunks, from: position, limit: 1000), in: group)
            guard case .owners(let found, let after) = reply else { throw FilesFailure.unreadable }
            parts += found
            next = after
        }
        return parts
    }
}
