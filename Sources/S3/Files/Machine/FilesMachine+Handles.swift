internal import Replication

/// Handles hold contents without a name: those of an upload that is under way, and those that somebody is reading.
extension FilesMachine {
    /// A reader of more than this, or of a whole file, shares the file's list. A shorter range is copied, which costs little and
    /// lets a mount go on editing the file in place.
    private static let maxCopiedBytes: UInt64 = 64 << 20

    /// What the map has of a handle.
    private struct Holding {
        let file: UInt64
        /// The part of the file that is held, if the file shares another's list.
        var range: Range<UInt64>?

        init(file: UInt64, range: Range<UInt64>? = nil) {
            self.file = file
            self.range = range
        }

        init(_ bytes: [UInt8]) {
            self.file = bytes.word(at: 0)
            if bytes.count > 8 { self.range = bytes.word(at: 8)..<bytes.word(at: 16) }
        }

        var encoded: [UInt8] {
            guard let range else { return [UInt8](words: self.file) }
            return [UInt8](words: self.file, range.lowerBound, range.upperBound)
        }
    }

    func hold(_ source: ContentSource, by handle: Handle, _ record: FileRecord) throws(FilesReply.Refusal)
        -> FileDescription
    {
        guard self.holder(handle.node)?.run == handle.run, self.map[Key.handle(handle)] == nil else { throw .notHeld }
        if let stretch = try self.stretch(ofFile: source), let found = self.holdByCount(stretch, by: handle, record) {
            return found
        }
        // A reader of a range is soon done, and no reason for a survey.
        let cuts = self.wear.cuts
        defer { self.wear.cuts = cuts }
        let extents = try self.take(source)
        let file = self.newFile()
        self.map[Key.handle(handle)] = Holding(file: file).encoded
        return self.store(record, .extents(extents), as: file).description(file)
    }

    /// Nil if the stretch is to be copied instead.
    private func holdByCount(_ stretch: FileStretch, by handle: Handle, _ record: FileRecord) -> FileDescription? {
        let source = self.record(stretch.file)
        guard stretch.length == source.size || stretch.length > Self.maxCopiedBytes,
            let owner = self.countedList(of: stretch.file, source)
        else { return nil }
        let file = self.newFile()
        var description = self.store(record, self.share(stretch.file), as: file).description(file)
        description.size = stretch.length
        self.addReader(ofList: owner)
        let range = stretch.offset..<stretch.offset + stretch.length
        self.map[Key.handle(handle)] = Holding(file: file, range: range).encoded
        return description
    }

    /// - Parameter offset: within what is held.
    func pieces(of handle: Handle, from offset: UInt64, limit: Int) throws(FilesReply.Refusal) -> [ContentPiece] {
        guard let holding = self.map[Key.handle(handle)].map(Holding.init) else { throw .notHeld }
        let record = self.record(holding.file)
        let range = holding.range ?? 0..<record.size
        guard offset < range.upperBound - range.lowerBound else { return [] }
        let start = range.lowerBound + offset
        return self.pieces(of: holding.file, record, from: start, length: range.upperBound - start, limit: limit)
    }

    func discard(_ handle: Handle) { self.discard(at: Key.handle(handle)) }

    /// Lets go of what earlier runs of a node held.
    func giveUpHandles(of node: UInt32) {
        self.forEach(in: Key.handles(node: node)) { key, _ in
            self.discard(at: key)
            return true
        }
    }

    private func discard(at key: [UInt8]) {
        guard let holding = self.map[key].map(Holding.init) else { return }
        self.map[key] = nil
        if holding.range != nil, let owner = self.record(holding.file).inode.extentsOwner {
            self.removeReader(ofList: owner)
        }
        self.drop(holding.file)
    }
}
