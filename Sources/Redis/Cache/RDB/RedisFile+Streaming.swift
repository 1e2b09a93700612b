extension RedisFile {
    /// Parses a file that arrives in blocks, in memory proportional to its largest value. The checksum is not checked, so the
    /// caller has to vouch for the bytes.
    ///
    /// - Parameter next: returns nil at the end.
    package static func forEach(reading next: () throws -> [UInt8]?, _ body: (Part) throws -> Void) throws {
        let header = RedisFileWriter.headerBytes
        var (window, position, isAtEnd) = ([UInt8](), Position(), false)
        while true {
            // Doubling keeps the work on a long value linear.
            let wanted = max(header, window.count * 2)
            while !isAtEnd, window.count < wanted {
                if let block = try next() { window += block } else { isAtEnd = true }
            }
            do {
                return try window.withUnsafeBytes { try RedisFile($0).forEach(&position, body) }
            } catch is Malformed where !isAtEnd {
                // The window ends inside a part.
                window.removeSubrange(header..<header + position.offset)
            }
        }
    }
}
