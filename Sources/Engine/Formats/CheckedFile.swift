/// A small file: u32 checksum of what follows, u32 magic, and a body.
enum CheckedFile {
    static func bytes(magic: UInt32, _ encode: (inout [UInt8]) -> Void) -> [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: UInt32(0))
        out.append(littleEndian: magic)
        encode(&out)
        out.replace(at: 0, littleEndian: CRC32C.of(out[4...]))
        return out
    }

    /// Nil if the file is corrupt.
    static func read<Body>(_ bytes: [UInt8], magic: UInt32, _ decode: (inout ByteReader) throws -> Body) -> Body? {
        bytes.withUnsafeBytes { raw -> Body? in
            var reader = ByteReader(raw)
            guard let checksum = try? reader.read(UInt32.self), checksum == CRC32C.of(bytes[4...]),
                (try? reader.read(UInt32.self)) == magic
            else { return nil }
            return try? decode(&reader)
        }
    }
}
