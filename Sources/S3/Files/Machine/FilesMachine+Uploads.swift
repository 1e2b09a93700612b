internal import Replication

/// Multipart uploads. A part is a file without a name.
extension FilesMachine {
    private func forEachPart(of upload: UInt64, after: UInt16 = 0, _ body: (UInt16, _ file: UInt64) -> Bool) {
        self.forEach(in: Array(Key.part(upload, 0).dropLast(2)), from: Key.part(upload, after) + [0]) { key, value in
            body(UInt16(key[9]) << 8 | UInt16(key[10]), value.word(at: 0))
        }
    }

    func complete(
        _ upload: UInt64, _ key: [UInt8], _ parts: [FilesCommand.UploadPart], _ record: FileRecord,
        _ condition: Condition
    ) throws(FilesReply.Refusal) -> FilesReply {
        guard self.map[Key.upload(key, upload)] != nil else {
            // Whoever missed the answer asks again.
            guard let file = self.names.file(at: key) else { throw .noSuchUpload }
            let record = self.record(file)
            guard record.upload == upload else { throw .noSuchUpload }
            return .written(record.description(file))
        }
        guard !parts.isEmpty, zip(parts, parts.dropFirst()).allSatisfy({ $0.number < $1.number }) else {
            throw .invalidPart
        }
        try self.check(condition, at: key)
        var files: [UInt64] = []
        for (at, part) in parts.enumerated() {
            guard let file = self.map[Key.part(upload, part.number)]?.word(at: 0) else { throw .invalidPart }
            let record = self.record(file)
            guard record.tag == part.tag else { throw .invalidPart }
            guard at == parts.count - 1 || record.size >= Self.minPartSize else { throw .partTooSmall }
            files.append(file)
        }
        var extents: [Extent] = []
        for (part, file) in zip(parts, files) {
            self.map[Key.part(upload, part.number)] = nil
            extents += self.forget(file)
        }
        self.endUpload(upload, key)
        return .written(self.publish(extents, record, at: key, time: record.modified))
    }

    /// With the parts that are left.
    func endUpload(_ upload: UInt64, _ key: [UInt8]) {
        var left: [(number: UInt16, file: UInt64)] = []
        self.forEachPart(of: upload) { number, file in
            left.append((number, file))
            return true
        }
        for (number, file) in left {
            self.map[Key.part(upload, number)] = nil
            self.drop(file)
        }
        self.map[Key.upload(key, upload)] = nil
    }

    func uploads(_ prefix: [UInt8], _ afterKey: [UInt8], _ afterUpload: UInt64, limit: Int) -> FilesReply {
        let start = afterKey.isEmpty ? nil : Key.upload(afterKey, afterUpload) + [0]
        var uploads: [FilesReply.Upload] = []
        var isTruncated = false
        let all = Key.uploads(prefix)
        self.forEach(in: all, from: start.map { $0.lexicographicallyPrecedes(all) ? all : $0 }) { key, value in
            guard uploads.count < limit else {
                isTruncated = true
                return false
            }
            let (name, number) = Key.keyAndNumber(key)
            uploads.append(
                FilesReply.Upload(key: name, number: number, begun: WallTime(nanoseconds: value.word(at: 0))))
            return true
        }
        return .uploads(uploads, isTruncated: isTruncated)
    }

    func parts(
        _ upload: UInt64, _ key: [UInt8], after: UInt16, limit: Int
    ) throws(FilesReply.Refusal) -> FilesReply {
        guard let begun = self.map[Key.upload(key, upload)] else { throw .noSuchUpload }
        var parts: [FilesReply.Part] = []
        var isTruncated = false
        self.forEachPart(of: upload, after: after) { number, file in
            guard parts.count < limit else {
                isTruncated = true
                return false
            }
            parts.append(FilesReply.Part(number: number, description: self.record(file).description(file)))
            return true
        }
        return .parts(parts, metadata: Array(begun[8...]), isTruncated: isTruncated)
    }
}
