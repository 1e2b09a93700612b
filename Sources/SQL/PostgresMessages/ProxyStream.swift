/// Takes the `ProxyMessage`s out of a stream that is cut anywhere. It keeps no byte of other messages.
package struct ProxyStream: Sendable {
    package enum Piece: Equatable {
        /// Bytes of the session itself.
        case plain(ArraySlice<UInt8>)
        case own(ProxyMessage)
    }

    /// Of the message under way.
    private var header: [UInt8] = []
    private var remaining = 0
    /// Only of a `ProxyMessage`.
    private var body: [UInt8] = []

    package init() {}

    /// Removes a piece from `rest`. Nil if that has nothing more, or only the beginning of a `ProxyMessage`.
    ///
    /// - Parameter isSingle: a plain piece ends where a message does.
    package mutating func next(
        from rest: inout ArraySlice<UInt8>, isSingle: Bool = false
    ) throws(MessageScanner.Malformed) -> Piece? {
        guard !rest.isEmpty else { return nil }
        guard !self.isOwn(before: rest) else { return try self.takeOwn(from: &rest).map(Piece.own) }
        let start = rest
        repeat {
            _ = try self.takeBody(from: &rest)
            if self.isAtEndOfMessage { self.header.removeAll(keepingCapacity: true) }
        } while !rest.isEmpty && !isSingle && !self.isOwn(before: rest)
        return .plain(start.dropLast(rest.count))
    }

    private var isAtEndOfMessage: Bool { self.header.count == MessageScanner.headerBytes && self.remaining == 0 }

    private func isOwn(before rest: ArraySlice<UInt8>) -> Bool {
        (self.header.first ?? rest.first) == UInt8(ascii: ProxyMessage.kind)
    }

    private mutating func takeOwn(from rest: inout ArraySlice<UInt8>) throws(MessageScanner.Malformed) -> ProxyMessage?
    {
        self.body += try self.takeBody(from: &rest)
        guard self.body.count + self.remaining <= ProxyMessage.maxBodyBytes else { throw MessageScanner.Malformed() }
        guard self.isAtEndOfMessage else { return nil }
        self.header.removeAll(keepingCapacity: true)
        return try ProxyMessage(body: exchange(&self.body, with: [])[...])
    }

    /// Removes what `rest` has of the message under way, and returns the part that is of its body.
    private mutating func takeBody(from rest: inout ArraySlice<UInt8>) throws(MessageScanner.Malformed) -> ArraySlice<
        UInt8
    > {
        if self.header.count < MessageScanner.headerBytes {
            let part = rest.prefix(MessageScanner.headerBytes - self.header.count)
            self.header += part
            rest.removeFirst(part.count)
            guard self.header.count == MessageScanner.headerBytes else { return [] }
            self.remaining = try MessageScanner.bodyBytes(ofMessageAt: 0, in: self.header)
        }
        let piece = rest.prefix(self.remaining)
        rest.removeFirst(piece.count)
        self.remaining -= piece.count
        return piece
    }
}
