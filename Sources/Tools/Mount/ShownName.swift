/// S3's keys allow names that no file system has. They are shown with characters of Unicode's private area in the place of those
/// that cannot be, as SMB clients do:
///
/// - an object that has its name from a directory beside it: `foo` and `foo/bar` are both keys. It is shown with U+F02F after it;
/// - an empty name (`a//b`): U+F02F alone;
/// - `.` and `..`: each point as U+F02E;
/// - a zero byte: U+F000.
enum ShownName {
    private static let slash = UInt8(ascii: "/")
    private static let point = UInt8(ascii: ".")
    private static let shownSlash: [UInt8] = Array("\u{F02F}".utf8)
    private static let shownPoint: [UInt8] = Array("\u{F02E}".utf8)
    private static let shownZero: [UInt8] = Array("\u{F000}".utf8)

    /// - Parameters:
    ///   - name: that of a directory ends with "/".
    ///   - hasTwin: there is a directory of the same name.
    static func shown(_ name: [UInt8], hasTwin: Bool) -> [UInt8] {
        let isDirectory = name.last == Self.slash
        let bare = isDirectory ? name.dropLast() : name[...]
        if bare.isEmpty { return Self.shownSlash }
        if bare.count <= 2, bare.allSatisfy({ $0 == Self.point }) { return bare.flatMap { _ in Self.shownPoint } }
        var shown = bare.contains(0) ? bare.flatMap { $0 == 0 ? Self.shownZero : [$0] } : Array(bare)
        if !isDirectory, hasTwin { shown += Self.shownSlash }
        return shown
    }

    /// The name without "/", and whether it can only be that of an object beside a directory.
    static func stored(_ shown: [UInt8]) -> (name: [UInt8], isTwin: Bool) {
        // Nearly all names are as they are: the characters above begin with this byte.
        guard shown.contains(Self.shownSlash[0]) else { return (shown, false) }
        if shown == Self.shownSlash { return ([], false) }
        if shown == Self.shownPoint { return ([Self.point], false) }
        if shown == Self.shownPoint + Self.shownPoint { return ([Self.point, Self.point], false) }
        var name: [UInt8] = []
        var rest = shown[...]
        while let byte = rest.first {
            if rest.starts(with: Self.shownZero) {
                name.append(0)
                rest = rest.dropFirst(Self.shownZero.count)
            } else {
                name.append(byte)
                rest = rest.dropFirst()
            }
        }
        let isTwin = name.count > Self.shownSlash.count && name.suffix(Self.shownSlash.count) == Self.shownSlash[...]
        return (isTwin ? Array(name.dropLast(Self.shownSlash.count)) : name, isTwin)
    }
}
