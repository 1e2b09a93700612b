import CUTF8Proc
import Glibc
import SQLText

/// The mapping and normalization steps of SASLprep (RFC 4013), which SCRAM clients apply to a password.
///
/// Its checks for prohibited characters are left out. A client whose password fails them uses the password unchanged, and the
/// server accepts that form in any case.
enum SASLprep {
    /// RFC 3454, table C.1.2.
    private static let spaces: [ClosedRange<UInt32>] = [
        0xa0...0xa0, 0x1680...0x1680, 0x2000...0x200b, 0x202f...0x202f, 0x205f...0x205f, 0x3000...0x3000,
    ]
    /// RFC 3454, table B.1.
    private static let ignored: [ClosedRange<UInt32>] = [
        0xad...0xad, 0x34f...0x34f, 0x1806...0x1806, 0x180b...0x180d, 0x200c...0x200d, 0x2060...0x2060, 0xfe00...0xfe0f,
        0xfeff...0xfeff,
    ]

    /// The forms that a client may derive its key from: the password as it is, and the prepared one if that differs.
    static func forms(of password: String) -> [[UInt8]] {
        let mapped = password.unicodeScalars.compactMap { scalar -> Unicode.Scalar? in
            if self.spaces.contains(where: { $0.contains(scalar.value) }) { return " " }
            return self.ignored.contains { $0.contains(scalar.value) } ? nil : scalar
        }
        let raw = Array(password.utf8)
        guard let normalized = utf8proc_NFKC(Array(String(scalars: mapped).utf8) + [0]) else { return [raw] }
        defer { free(normalized) }
        let prepared = Array(String(cString: normalized).utf8)
        return prepared.isEmpty || prepared == raw ? [raw] : [raw, prepared]
    }
}
