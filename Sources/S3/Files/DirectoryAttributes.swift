/// The lines of metadata that a file system shows of a directory: its owner, mode, times and extended attributes.
///
/// They are stored in the directory's object, which S3 may delete, replace or expire at any time. The directory then keeps them.
/// Otherwise a private directory with files in it would be open to everybody.
struct DirectoryAttributes {
    private static let prefixes =
        ["x-amz-meta-mode:", "x-amz-meta-uid:", "x-amz-meta-gid:", MetadataLine.modificationTime + ":"]
        + [MetadataLine.mountPrefix]

    private let lines: [ArraySlice<UInt8>]

    init(in metadata: [UInt8]) {
        self.lines = metadata.split(separator: MetadataLine.end).filter { line in
            Self.prefixes.contains { line.starts(with: $0.utf8) }
        }
    }

    /// Nil if there are none.
    var encoded: [UInt8]? { self.lines.isEmpty ? nil : self.filling([]) }

    var hasModificationTime: Bool {
        self.lines.contains { Self.name(of: $0).elementsEqual(MetadataLine.modificationTime.utf8) }
    }

    /// The metadata, with those of these lines that it lacks.
    func filling(_ metadata: [UInt8]) -> [UInt8] {
        guard !self.lines.isEmpty else { return metadata }
        let present = Set(metadata.split(separator: MetadataLine.end).map(Self.name))
        let missing = self.lines.filter { !present.contains(Self.name(of: $0)) }
        return missing.flatMap { $0 + [MetadataLine.end] } + metadata
    }

    private static func name(of line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        line.prefix { $0 != MetadataLine.colon }
    }
}
