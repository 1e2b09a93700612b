package import Formats
import Replication

extension FilesReply {
    package func encode(into out: inout [UInt8]) {
        switch self {
        case .done: out.append(1)
        case .written(let file):
            out.append(2)
            out.append(file)
        case .removed(let outcomes):
            out.append(3)
            out.append(all: outcomes) { $0.append($1?.rawValue ?? 0) }
        case .begun(let upload):
            out.append(4)
            out.append(littleEndian: upload)
        case .object(let file, let offset, let length, let pieces):
            out.append(5)
            out.append(file)
            out.append(littleEndian: offset)
            out.append(littleEndian: length)
            Self.encode(pieces, into: &out)
        case .pieces(let pieces):
            out.append(6)
            Self.encode(pieces, into: &out)
        case .page(let page):
            out.append(7)
            out.append(all: page.items) { out, item in
                switch item {
                case .object(let key, let file):
                    out.append(0)
                    out.append(string: key)
                    out.append(file)
                case .commonPrefix(let prefix):
                    out.append(1)
                    out.append(string: prefix)
                }
            }
            out.append(page.next == nil ? 0 : 1)
            if let next = page.next { out.append(string: next) }
        case .uploads(let uploads, let isTruncated):
            out.append(8)
            out.append(all: uploads) {
                $0.append(string: $1.key)
                $0.append(littleEndian: $1.number)
                $0.append(littleEndian: $1.begun.nanoseconds)
            }
            out.append(isTruncated ? 1 : 0)
        case .parts(let parts, let metadata, let isTruncated):
            out.append(9)
            out.append(all: parts) {
                $0.append(littleEndian: $1.number)
                $0.append($1.description)
            }
            out.append(string: metadata)
            out.append(isTruncated ? 1 : 0)
        case .settings(let settings):
            out.append(10)
            out.append(all: settings) {
                $0.append(string: $1.name)
                $0.append(string: $1.value)
            }
        case .usage(let files, let bytes, let created):
            out.append(11)
            for word in [files, bytes, created.nanoseconds] { out.append(littleEndian: word) }
        case .refused(let refusal):
            out.append(12)
            out.append(refusal.rawValue)
        case .claimed(let writer):
            out.append(13)
            out.append(littleEndian: writer)
        case .chunks(let page):
            out.append(14)
            out.append(littleEndian: page.after)
            out.append(littleEndian: page.through)
            out.append(all: page.named) { $0.append($1) }
            out.append(all: page.holders) {
                $0.append($1.member)
                $0.append(littleEndian: $1.run)
                $0.append(littleEndian: $1.writer)
                $0.append(littleEndian: $1.settled)
                $0.append(string: Array($1.address.utf8))
            }
            out.append(page.placement)
            out.append(littleEndian: page.lastWriter)
            out.append(littleEndian: page.changes)
            out.append(page.isReleasing ? 1 : 0)
            out.append(spread: page.placement.spread)
        case .chunkChanges(let changes):
            out.append(41)
            out += [UInt8](words: changes.mark.origin, changes.mark.position)
            out.append(changes.changed == nil ? 0 : 1)
            if let names = changes.changed { out.append(all: names) { $0.append(littleEndian: $1.rawValue) } }
            FilesReply.chunks(changes.page).encode(into: &out)
        case .owners(let parts, let next):
            out.append(15)
            out.append(all: parts) {
                $0.append(string: $1.key)
                $0.append(string: Array($1.snapshot.utf8))
                $0.append(littleEndian: $1.offset)
                $0.append(littleEndian: $1.length)
            }
            out.append(next == nil ? 0 : 1)
            if let next { out.append(next) }
        case .snapshots(let snapshots):
            out.append(16)
            out.append(all: snapshots) { $0.append($1) }
        case .kept(let files):
            out.append(17)
            out.append(littleEndian: files.bytes)
            out.append(all: files.alone.sorted { $0.key < $1.key }) {
                $0.append(littleEndian: $1.key)
                $0.append(littleEndian: $1.value)
            }
            out.append(files.next == nil ? 0 : 1)
            if let next = files.next { out.append(string: next) }
        case .releasing(let isMore):
            out.append(18)
            out.append(isMore ? 1 : 0)
        case .session(let session):
            out.append(20)
            out.append(session)
        case .noSession: out.append(21)
        case .outdated: out.append(22)
        case .recalled(let steps):
            out.append(KeptStep.listKind)
            out.append(all: steps) { $0.append(string: $1.encoded) }
        case .inode(let reply):
            out.append(27)
            reply.encode(into: &out)
        case .followed(let answer, let reply):
            out.append(FeedAnswer.kind)
            answer.encode(into: &out)
            reply.encode(into: &out)
        case .deleted(let outcomes):
            out.append(23)
            out.append(all: outcomes) { $0.append(outcome: $1) }
        case .versions(let page):
            out.append(24)
            out.append(page: page)
        case .noted(let notes, let reply):
            out.append(25)
            out.append(notes: notes)
            reply.encode(into: &out)
        case .withAccess(let policy, let acl, let reply):
            out.append(26)
            out.append(string: policy)
            out.append(string: acl)
            reply.encode(into: &out)
        case .entries(let entries, let isTruncated):
            out.append(19)
            out.append(all: entries) {
                $0.append(string: $1.name)
                $0.append(littleEndian: $1.directory)
                $0.append($1.file == nil ? 0 : 1)
                if let file = $1.file { $0.append(file) }
            }
            out.append(isTruncated ? 1 : 0)
        }
    }

    private static func encode(_ pieces: [ContentPiece], into out: inout [UInt8]) {
        out.append(all: pieces) { out, piece in
            switch piece {
            case .bytes(let bytes):
                out.append(0)
                out.append(string: bytes)
            case .packed(let piece):
                out.append(100)
                out.append(packed: piece)
            case .chunk(let chunk, let start, let length):
                out.append(1)
                out.append(chunk)
                out.append(littleEndian: start)
                out.append(littleEndian: length)
            }
        }
    }

    private static func pieces(_ reader: inout ByteReader) throws(MalformedBytes) -> [ContentPiece] {
        try reader.all { reader throws(MalformedBytes) -> ContentPiece in
            switch try reader.read(UInt8.self) {
            case 0: return .bytes(try reader.string())
            case 1:
                let chunk = try reader.chunk()
                let start = try reader.read(UInt32.self)
                return .chunk(chunk, start: start, length: try reader.read(UInt32.self))
            case 100: return .packed(try reader.packedPiece())
            default: throw MalformedBytes("an unknown piece")
            }
        }
    }

    private static func holder(_ reader: inout ByteReader) throws(MalformedBytes) -> ChunkHolder {
        let member = try reader.member()
        let run = try reader.read(Run.self)
        let writer = try reader.read(UInt32.self)
        let settled = try reader.read(UInt32.self)
        return ChunkHolder(
            member: member, run: run, writer: writer, settled: settled,
            address: String(decoding: try reader.string(), as: UTF8.self))
    }

    package init(_ bytes: [UInt8]) throws(MalformedBytes) {
        // The reader wants a pointer; what it gives is copied out of it.
        let result: Result<FilesReply, MalformedBytes> = bytes.withUnsafeBytes { bytes in
            do throws(MalformedBytes) { return .success(try FilesReply(bytes)) } catch { return .failure(error) }
        }
        self = try result.get()
    }

    private init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1: self = .done
        case 2: self = .written(try reader.file())
        case 3:
            self = .removed(
                try reader.all { reader throws(MalformedBytes) in Refusal(rawValue: try reader.read(UInt8.self)) })
        case 4: self = .begun(upload: try reader.read(UInt64.self))
        case 5:
            let file = try reader.file()
            let offset = try reader.read(UInt64.self)
            let length = try reader.read(UInt64.self)
            self = .object(file, offset: offset, length: length, try Self.pieces(&reader))
        case 6: self = .pieces(try Self.pieces(&reader))
        case 7:
            let items = try reader.all { reader throws(MalformedBytes) -> Page.Item in
                if try reader.flag() { return .commonPrefix(try reader.string()) }
                let key = try reader.string()
                return .object(key: key, try reader.file())
            }
            self = .page(Page(items: items, next: try reader.flag() ? try reader.string() : nil))
        case 8:
            let uploads = try reader.all { reader throws(MalformedBytes) in
                let key = try reader.string()
                let number = try reader.read(UInt64.self)
                return Upload(key: key, number: number, begun: WallTime(nanoseconds: try reader.read(UInt64.self)))
            }
            self = .uploads(uploads, isTruncated: try reader.flag())
        case 9:
            let parts = try reader.all { reader throws(MalformedBytes) in
                let number = try reader.read(UInt16.self)
                return Part(number: number, description: try reader.file())
            }
            let metadata = try reader.string()
            self = .parts(parts, metadata: metadata, isTruncated: try reader.flag())
        case 10:
            self = .settings(
                try reader.all { reader throws(MalformedBytes) in
                    let name = try reader.string()
                    return Setting(name: name, value: try reader.string())
                })
        case 11:
            let files = try reader.read(UInt64.self)
            let bytes = try reader.read(UInt64.self)
            self = .usage(files: files, bytes: bytes, created: WallTime(nanoseconds: try reader.read(UInt64.self)))
        case 12:
            guard let refusal = Refusal(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("an unknown refusal")
            }
            self = .refused(refusal)
        case 13: self = .claimed(writer: try reader.read(UInt32.self))
        case 14:
            let after = try reader.read(UInt64.self)
            let through = try reader.read(UInt64.self)
            let named = try reader.all { reader throws(MalformedBytes) in try reader.chunk() }
            let holders = try reader.all { reader throws(MalformedBytes) in try Self.holder(&reader) }
            var placement = try reader.placement()
            let lastWriter = try reader.read(UInt32.self)
            let (changes, isReleasing) = (try reader.read(UInt64.self), try reader.flag())
            placement.spread = try reader.spread()
            self = .chunks(
                ChunkPage(
                    after: after, through: through, named: named, holders: holders, placement: placement,
                    lastWriter: lastWriter, changes: changes, isReleasing: isReleasing))
        case 15:
            let parts = try reader.all { reader throws(MalformedBytes) in
                let key = try reader.string()
                let snapshot = String(decoding: try reader.string(), as: UTF8.self)
                let offset = try reader.read(UInt64.self)
                return FilePart(key: key, snapshot: snapshot, offset: offset, length: try reader.read(UInt64.self))
            }
            self = .owners(parts, next: try reader.flag() ? try reader.contentPosition() : nil)
        case 16: self = .snapshots(try reader.all { reader throws(MalformedBytes) in try reader.snapshot() })
        case 17:
            var files = KeptFiles()
            files.bytes = try reader.read(UInt64.self)
            for (number, bytes) in try reader.all({ reader throws(MalformedBytes) in
                (try reader.read(UInt64.self), try reader.read(UInt64.self))
            }) {
                files.alone[number] = bytes
            }
            files.next = try reader.flag() ? try reader.string() : nil
            self = .kept(files)
        case 18: self = .releasing(try reader.flag())
        case 19:
            let entries = try reader.all { reader throws(MalformedBytes) in
                let name = try reader.string()
                let directory = try reader.read(UInt64.self)
                return Entry(name: name, directory: directory, file: try reader.flag() ? try reader.file() : nil)
            }
            self = .entries(entries, isTruncated: try reader.flag())
        case 20: self = .session(try reader.mountSession())
        case 21: self = .noSession
        case 22: self = .outdated
        case KeptStep.listKind:
            self = .recalled(try reader.all { reader throws(MalformedBytes) in try reader.keptStep() })
        case 23: self = .deleted(try reader.all { reader throws(MalformedBytes) in try reader.deletionOutcome() })
        case 24: self = .versions(try reader.versionPage())
        case 25: self = .noted(try reader.notes(), try FilesReply(try reader.message(inside: 25)))
        case 26:
            let (policy, acl) = (try reader.string(), try reader.string())
            self = .withAccess(policy: policy, acl: acl, try FilesReply(try reader.message(inside: 26)))
        case 27: self = .inode(try InodeReply(&reader))
        case 41:
            let mark = try reader.chunkMark()
            let changed = try reader.flag() ? try reader.chunkNames() : nil
            guard case .chunks(let page) = try FilesReply(try reader.message(inside: 41)) else {
                throw MalformedBytes("changes of chunks without their page")
            }
            self = .chunkChanges(ChunkChanges(mark: mark, changed: changed, page: page))
        case FeedAnswer.kind:
            self = .followed(try FeedAnswer(&reader), try FilesReply(try reader.message(inside: FeedAnswer.kind)))
        default: throw MalformedBytes("an unknown reply")
        }
        try reader.end()
    }
}
