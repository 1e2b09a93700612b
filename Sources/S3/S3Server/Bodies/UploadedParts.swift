import Digests
import Files

/// The parts that make an object, in order: their sizes and checksums give the object's.
struct UploadedParts {
    private let parts: [FileDescription]

    init(_ parts: [FileDescription]) { self.parts = parts }

    /// Runs of equal sizes, as in `5242880x3,1000`: an upload has parts of one size but the last, as a rule.
    var sizes: String {
        var runs: [(size: UInt64, count: Int)] = []
        for part in self.parts {
            if runs.last?.size == part.size { runs[runs.count - 1].count += 1 } else { runs.append((part.size, 1)) }
        }
        return runs.map { $0.count == 1 ? "\($0.size)" : "\($0.size)x\($0.count)" }.joined(separator: ",")
    }

    /// What `sizes` wrote; nil where it is nothing of the kind.
    private static func runs(_ sizes: String) -> [(size: UInt64, count: Int)]? {
        var runs: [(size: UInt64, count: Int)] = []
        var total = 0
        for run in sizes.split(separator: ",") {
            let fields = run.split(separator: "x").compactMap { UInt64($0) }
            guard let size = fields.first, let count = fields.count == 2 ? Int(exactly: fields[1]) : 1, count <= 10_000
            else { return nil }
            total += count
            guard total <= 10_000 else { return nil }
            runs.append((size, count))
        }
        return runs
    }

    /// Where part `number` lies in an object with such `sizes`; nil where it has no such part.
    static func place(of number: Int, in sizes: String) -> (offset: UInt64, size: UInt64, count: Int)? {
        guard let runs = self.runs(sizes) else { return nil }
        var (offset, count) = (UInt64(0), 0)
        var place: (offset: UInt64, size: UInt64)?
        for (size, parts) in runs {
            let (bytes, isTooMuch) = size.multipliedReportingOverflow(by: UInt64(parts))
            let (end, isTooFar) = offset.addingReportingOverflow(bytes)
            guard !isTooMuch, !isTooFar else { return nil }
            if place == nil, number > count, number <= count + parts {
                place = (offset + UInt64(number - count - 1) * size, size)
            }
            offset = end
            count += parts
        }
        return place.map { ($0.offset, $0.size, count) }
    }

    /// Returns the parts' checksums under this header's name, separated by commas, or nil if a part has none. They are
    /// read with every request for the object, so an object of more than 1,000 parts keeps only its whole checksum.
    func checksums(_ name: String) -> String? {
        guard self.parts.count <= 1000 else { return nil }
        let values = self.parts.compactMap { ObjectMetadata($0.metadata)[name] }
        return values.count == self.parts.count ? values.joined(separator: ",") : nil
    }

    /// What GetObjectAttributes says of the parts that come after number `after`, up to `limit` of them.
    static func describe(_ metadata: ObjectMetadata, after: Int, limit: Int, in document: inout XMLText) {
        let sizes = metadata[ObjectMetadata.parts].flatMap { self.runs($0) }?.flatMap { size, count in
            [UInt64](repeating: size, count: count)
        }
        guard let sizes, !sizes.isEmpty else { return }
        let (name, checksums) = metadata.partChecksums ?? ("", [])
        let shown = min(after, sizes.count)..<min(after + limit, sizes.count)
        document.element("ObjectParts") {
            $0.element("PartsCount", "\(sizes.count)")
            $0.element("PartNumberMarker", "\(after)")
            $0.element("NextPartNumberMarker", "\(shown.upperBound)")
            $0.element("MaxParts", "\(limit)")
            $0.element("IsTruncated", "\(shown.upperBound < sizes.count)")
            for at in shown {
                $0.element("Part") {
                    $0.element("PartNumber", "\(at + 1)")
                    $0.element("Size", "\(sizes[at])")
                    if at < checksums.count {
                        $0.element(ObjectMetadata.checksumElement(name), String(checksums[at]))
                    }
                }
            }
        }
    }

    var size: UInt64 { self.parts.reduce(0) { $0 + $1.size } }

    /// Of the whole object; nil where a part has none.
    /// - isComposite: the checksum of the parts' checksums, with their number, in place of that of all bytes.
    func checksum(_ algorithm: ChecksumAlgorithm, isComposite: Bool) -> String? {
        let values = self.parts.compactMap {
            ObjectMetadata($0.metadata)[algorithm.header].flatMap { Base64.decode($0) }
        }
        guard values.count == self.parts.count, var whole = values.first else { return nil }
        if isComposite {
            var checksum = RunningChecksum(algorithm)
            for value in values { value.withUnsafeBytes { checksum.update($0) } }
            return Base64.encode(checksum.finish()) + "-\(self.parts.count)"
        }
        guard let polynomial = algorithm.polynomial else { return nil }
        for (part, value) in zip(self.parts, values).dropFirst() {
            whole = CyclicChecksum.combine(whole, value, length: part.size, polynomial)
        }
        return Base64.encode(whole)
    }
}
