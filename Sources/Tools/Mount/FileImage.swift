/// What a file holds while somebody has it open: a list of pieces, of the *object* that the cluster has and of what was
/// written since. No bytes are ever moved. A write puts a piece in the place of others, and adds its bytes to `written`.
struct FileImage {
    enum Source: Hashable {
        /// The object, as it was last read or written.
        case object
        /// Bytes that are at the cluster, without a name so far.
        case part(Part)
        /// In `written`.
        case memory
        /// Zeros that a program asked for.
        case zeros
        /// Zeros where the file grew and nothing was written. Another mount may have written there.
        case hole

        var isZeros: Bool { self == .zeros || self == .hole }
    }

    struct Part: Hashable {
        var upload: UInt64
        var number: UInt16
        var length: UInt64
    }

    struct Piece: Hashable {
        var source: Source
        /// In its source.
        var offset: UInt64
        var length: UInt64
        /// In the file.
        var start: UInt64
        var end: UInt64 { self.start + self.length }

        /// Whether it goes on in the same source where the other piece ends.
        func continues(_ other: Piece) -> Bool {
            guard self.source == other.source else { return false }
            return self.source.isZeros || other.offset + other.length == self.offset
        }
    }

    enum Change {
        case append
        case write
        case truncation(to: UInt64)
    }

    /// In the order of the file, without gaps.
    private(set) var pieces: [Piece] = []
    /// The bytes that were written since the last part was made.
    private(set) var written: [UInt8] = []
    /// Whether there is anything to commit.
    private(set) var isChanged = false
    /// Where the object ends, if all changes are appends. Their bytes then go to wherever the file ends at the commit.
    private(set) var appended: UInt64?
    /// The smallest size that the file was truncated to.
    private(set) var truncatedTo: UInt64?

    init(objectSize: UInt64) { self.revert(to: objectSize) }

    /// Forgets all changes.
    mutating func revert(to objectSize: UInt64) {
        self.pieces = objectSize == 0 ? [] : [Piece(source: .object, offset: 0, length: objectSize, start: 0)]
        self.written = []
        self.isChanged = false
        self.appended = nil
        self.truncatedTo = nil
    }

    var size: UInt64 { self.pieces.last?.end ?? 0 }
    var hasObject: Bool { self.pieces.contains { $0.source == .object } }
    var hasParts: Bool { self.pieces.contains { if case .part = $0.source { true } else { false } } }
    /// Whether the contents make sense without the object.
    var isSelfContained: Bool { !self.hasObject && self.appended == nil }

    /// Whether one patch can hold the changes so far and this one. Appended bytes have no offset until they are
    /// committed, so they cannot share a patch with changes that have one.
    func canAdd(_ change: Change) -> Bool {
        switch change {
        case .append: !self.isChanged || self.appended != nil
        case .write: self.appended == nil
        // A truncation that cuts off all appended bytes leaves none that would need an offset.
        case .truncation(let size): size <= self.appended ?? .max
        }
    }

    /// The first piece that ends after `offset`.
    private func index(at offset: UInt64) -> Int {
        var low = 0
        var high = self.pieces.count
        while low < high {
            let middle = (low + high) / 2
            if self.pieces[middle].end > offset { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Cuts a piece in two where `offset` lies in it.
    ///
    /// - Returns: the position of the first piece that starts at `offset` or later.
    private mutating func cut(at offset: UInt64) -> Int {
        let at = self.index(at: offset)
        guard at < self.pieces.count, self.pieces[at].start < offset else { return at }
        var rest = self.pieces[at]
        let first = offset - rest.start
        rest.offset += first
        rest.length -= first
        rest.start = offset
        self.pieces[at].length = first
        self.pieces.insert(rest, at: at + 1)
        return at + 1
    }

    /// Puts a piece in the place of what is there. A gap between the file's end and the piece becomes a hole.
    private mutating func put(_ piece: Piece) {
        guard piece.length > 0 else { return }
        self.isChanged = true
        self.appended = nil
        if piece.start > self.size { self.resize(to: piece.start) }
        let first = self.cut(at: piece.start)
        let last = self.cut(at: piece.end)
        // Joining a piece to the one that it continues leaves few pieces in a file that is written in order.
        if first > 0, piece.continues(self.pieces[first - 1]) {
            self.pieces[first - 1].length += piece.length
            self.pieces.removeSubrange(first..<last)
        } else {
            self.pieces.replaceSubrange(first..<last, with: CollectionOfOne(piece))
        }
    }

    mutating func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) {
        let length = UInt64(bytes.count)
        guard length > 0 else { return }
        // Bytes that are in memory are overwritten in place, so that writing one place again and again takes no more memory.
        let at = self.index(at: offset)
        if at < self.pieces.count, self.pieces[at].source == .memory, self.pieces[at].start <= offset,
            self.pieces[at].end >= offset + length
        {
            let begin = Int(self.pieces[at].offset + offset - self.pieces[at].start)
            self.written.withUnsafeMutableBytes {
                UnsafeMutableRawBufferPointer(rebasing: $0[begin..<begin + bytes.count]).copyMemory(from: bytes)
            }
            self.isChanged = true
            self.appended = nil
            return
        }
        self.put(Piece(source: .memory, offset: UInt64(self.written.count), length: length, start: offset))
        self.written.append(contentsOf: bytes)
    }

    mutating func append(_ bytes: UnsafeRawBufferPointer) {
        // After any other change, the bytes are an ordinary write. `write` clears `appended`, so it is set afterwards.
        let start = self.isChanged ? self.appended : self.size
        self.write(bytes, at: self.size)
        if self.isChanged { self.appended = start }
    }

    mutating func insert(_ part: Part, at offset: UInt64) {
        self.put(Piece(source: .part(part), offset: 0, length: part.length, start: offset))
    }

    mutating func resize(to size: UInt64) {
        guard size != self.size else { return }
        self.isChanged = true
        self.appended = nil
        if size < self.size {
            self.pieces.removeSubrange(self.cut(at: size)...)
            self.truncatedTo = min(size, self.truncatedTo ?? .max)
        } else {
            self.put(Piece(source: .hole, offset: 0, length: size - self.size, start: self.size))
        }
    }

    /// Forgets what was written in `range`, so that the object's bytes show there again, as far as it has any.
    mutating func giveUp(_ range: Range<UInt64>, objectSize: UInt64) {
        let written = range.clamped(to: 0..<self.size)
        let stored = written.clamped(to: 0..<min(objectSize, self.truncatedTo ?? .max))
        self.put(Piece(source: .hole, offset: 0, length: UInt64(written.count), start: written.lowerBound))
        self.put(
            Piece(source: .object, offset: stored.lowerBound, length: UInt64(stored.count), start: stored.lowerBound))
    }

    mutating func erase(_ range: Range<UInt64>) {
        let end = min(range.upperBound, self.size)
        guard range.lowerBound < end else { return }
        self.put(Piece(source: .zeros, offset: 0, length: end - range.lowerBound, start: range.lowerBound))
    }

    /// Unlike `resize`, it also cuts off what other mounts have written beyond `size`.
    mutating func truncate(to size: UInt64) {
        self.resize(to: size)
        if !self.pieces.contains(where: { $0.source == .memory }) { self.written = [] }
        self.truncatedTo = min(size, self.truncatedTo ?? .max)
        self.isChanged = true
        self.appended = nil
    }

    /// What a reader gets, cut to `range`.
    func pieces(in range: Range<UInt64>) -> [Piece] {
        var found: [Piece] = []
        var at = self.index(at: range.lowerBound)
        while at < self.pieces.count, self.pieces[at].start < range.upperBound {
            var piece = self.pieces[at]
            let start = max(piece.start, range.lowerBound)
            let end = min(piece.end, range.upperBound)
            piece.offset += start - piece.start
            piece.length = end - start
            piece.start = start
            found.append(piece)
            at += 1
        }
        return found
    }

    /// Whether nothing that was written or cut off here lies in `range`.
    func isUnwritten(_ range: Range<UInt64>) -> Bool {
        guard range.upperBound <= self.truncatedTo ?? .max else { return false }
        return self.pieces(in: range).allSatisfy { $0.source == .object || $0.source == .hole }
    }

    /// All bytes of the file. Nil if some of them are only at the cluster, or if there are more than `limit`.
    func contents(limit: Int) -> [UInt8]? {
        guard self.size <= UInt64(limit) else { return nil }
        if self.pieces.count == 1, self.pieces[0].source == .memory, self.pieces[0].length == UInt64(self.written.count)
        {
            return self.written
        }
        guard self.pieces.allSatisfy({ $0.source == .memory || $0.source.isZeros }) else { return nil }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Int(self.size))
        for piece in self.pieces { bytes += self.bytes(of: piece) }
        return bytes
    }

    /// Of a piece in memory, or of zeros.
    func bytes(of piece: Piece) -> [UInt8] {
        piece.source == .memory
            ? Array(self.written[Int(piece.offset)..<Int(piece.offset + piece.length)])
            : [UInt8](repeating: 0, count: Int(piece.length))
    }

    /// What was in memory is at the cluster now.
    mutating func writtenBecame(_ part: Part) {
        for at in self.pieces.indices where self.pieces[at].source == .memory { self.pieces[at].source = .part(part) }
        self.written = []
    }

    /// The object's contents were copied to there, from `offset` on: it may go.
    mutating func objectBecame(_ part: Part) {
        for at in self.pieces.indices where self.pieces[at].source == .object { self.pieces[at].source = .part(part) }
    }

    /// Another client has changed the object. The places that were written here are kept, and the rest is the new object's.
    /// Appended bytes move to the new object's end.
    mutating func rebase(from oldSize: UInt64, to newSize: UInt64) {
        if let appended {
            var added = self
            self.revert(to: newSize)
            for piece in added.pieces[added.cut(at: appended)...] {
                self.put(
                    Piece(
                        source: piece.source, offset: piece.offset, length: piece.length,
                        start: newSize + piece.start - appended))
            }
            self.written = added.written
            self.appended = newSize
            return
        }
        let patch = self
        self.revert(to: min(newSize, patch.truncatedTo ?? .max))
        for piece in patch.pieces where piece.source != .object && piece.source != .hole { self.put(piece) }
        // The old size is restored only if it was set here. Otherwise another client's truncation would be undone.
        let wasResizedHere = patch.size != oldSize || patch.truncatedTo != nil
        if patch.size > self.size, wasResizedHere { self.resize(to: patch.size) }
        self.written = patch.written
        self.truncatedTo = patch.truncatedTo
        self.isChanged = true
    }
}
