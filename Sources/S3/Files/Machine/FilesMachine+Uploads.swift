internal import Replication

/// The parts of an upload on their way into one list of extents, which is filed under the upload's number.
struct JoinedParts {
    /// The parts that are still to be joined, the next one last.
    var rest: [(number: UInt16, file: UInt64)]
    var size: UInt64 = 0
    var holeBytes: UInt64 = 0
}

/// Multipart uploads. A part is a file without a name.
extension FilesMachine {
    /// What it costs to move one extent, in the units of `Call.budget`.
    private static let workOfExtent = 8000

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
        let body: FileBody
        if let joined = self.joining.take() {
            body = .list(owner: upload, size: joined.size, holeBytes: joined.holeBytes)
        } else {
            let files = try self.files(of: parts, in: upload, key, condition)
            body = .extents(zip(parts, files).flatMap { self.takeExtents(ofPart: $0.number, $1, in: upload) })
        }
        self.endUpload(upload, key)
        return .written(self.publish(body, record, at: key, time: record.modified))
    }

    /// Does the long part of a `completeUpload` that will succeed, within the call's budget. Returns false if it has to go on in
    /// the next turn. Where it pauses changes nothing of the outcome.
    func joinParts(for command: FilesCommand, _ call: inout Call) -> Bool {
        guard call.version >= Feature.countedExtents.version,
            case .completeUpload(let upload, let key, let parts, _, _, let condition) = command, parts.count > 1
        else { return true }
        if self.joining == nil {
            guard (try? self.checkIsOpen(for: command)) != nil, self.map[Key.upload(key, upload)] != nil,
                let files = try? self.files(of: parts, in: upload, key, condition)
            else { return true }
            self.joining = JoinedParts(rest: zip(parts, files).map { ($0.number, $1) }.reversed())
        }
        while let part = self.joining?.rest.popLast() {
            for extent in self.takeExtents(ofPart: part.number, part.file, in: upload) {
                self.joining!.size += UInt64(extent.length)
                self.joining!.holeBytes += extent.holeBytes
                self.map[Key.extent(upload, end: self.joining!.size)] = extent.encoded
                call.budget -= Self.workOfExtent
            }
            if call.budget <= 0, self.joining?.rest.isEmpty == false { return false }
        }
        return true
    }

    private func takeExtents(ofPart number: UInt16, _ file: UInt64, in upload: UInt64) -> [Extent] {
        self.map[Key.part(upload, number)] = nil
        return self.forget(file)
    }

    /// The files of the parts, if the upload may be completed with them.
    private func files(
        of parts: [FilesCommand.UploadPart], in upload: UInt64, _ key: [UInt8], _ condition: Condition
    ) throws(FilesReply.Refusal) -> [UInt64] {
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
        return files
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
