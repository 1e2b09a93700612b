import Database
import Glibc
import PostgresLanguage
import Synchronization

/// Time zones by the names that clients have for them: those of the system's database, abbreviations, and offsets.
enum TimeZones {
    private static let directory = "/usr/share/zoneinfo"
    private static let known = Mutex<[String: (name: String, zone: Zone)]>([:])

    /// Hours east of Greenwich, as PostgreSQL has them by default.
    private static let abbreviations: [String: Double] = [
        "utc": 0, "gmt": 0, "z": 0, "ut": 0, "zulu": 0, "wet": 0, "bst": 1, "cet": 1, "west": 1, "cest": 2, "eet": 2,
        "sast": 2, "ist": 2, "eest": 3, "msk": 3, "eat": 3, "pkt": 5, "ict": 7, "awst": 8, "hkt": 8, "jst": 9, "kst": 9,
        "acst": 9.5, "aest": 10, "acdt": 10.5, "aedt": 11, "nzst": 12, "nzdt": 13, "nst": -3.5, "ndt": -2.5, "ast": -4,
        "adt": -3, "est": -5, "edt": -4, "cst": -6, "cdt": -5, "mst": -7, "mdt": -6, "pst": -8, "pdt": -7, "akst": -9,
        "akdt": -8, "hst": -10,
    ]

    /// As AT TIME ZONE names it.
    static func zone(_ name: String) throws -> Zone {
        let lowercased = name.lowercased()
        if let hours = self.abbreviations[lowercased] { return .fixed(Int64(hours * 3600)) }
        guard let zone = self.file(lowercased)?.zone ?? self.fixed(lowercased) else {
            throw FunctionError("22023", "time zone \"\(name)\" not recognized")
        }
        return zone
    }

    /// As SET TIME ZONE names it, where a number is hours east of Greenwich, with its name as SHOW has it.
    static func session(_ name: String) -> (name: String, zone: Zone)? {
        var hours = Double(name)
        if name.uppercased().hasPrefix("INTERVAL '"), let length = Interval(String(name.dropFirst(10).dropLast())) {
            hours = Double(length.microseconds) / 3.6e9
        }
        if let hours {
            guard abs(hours) <= 24 else { return nil }
            let seconds = Int64(hours * 3600)
            let offset = Zone.text(ofOffset: seconds)
            return ("<\(offset)>\(Zone.text(ofOffset: -seconds))", .fixed(seconds))
        }
        let lowercased = name.lowercased()
        if ["utc", "z"].contains(lowercased) { return ("UTC", .utc) }
        return self.file(lowercased) ?? self.fixed(lowercased).map { (name, $0) }
    }

    private static func file(_ lowercased: String) -> (name: String, zone: Zone)? {
        if let known = self.known.withLock({ $0[lowercased] }) { return known }
        guard let path = self.path(lowercased), let bytes = self.read(path), let file = ZoneFile(bytes) else {
            return nil
        }
        let found = (name: String(path.dropFirst(self.directory.count + 1)), zone: Zone(file))
        self.known.withLock { $0[lowercased] = found }
        return found
    }

    /// As POSIX has it: hours west of Greenwich, with a name before them or without.
    private static func fixed(_ lowercased: String) -> Zone? {
        let isNumber = lowercased.first.map { "+-".contains($0) || $0.isNumber } ?? false
        return ZoneRule(isNumber ? "utc" + lowercased : lowercased).map { Zone(ZoneFile($0)) }
    }

    /// The file of a name in any letters: `europe/berlin`.
    private static func path(_ name: String) -> String? {
        var path = self.directory
        for part in name.split(separator: "/", omittingEmptySubsequences: false) {
            guard !part.isEmpty, !part.hasPrefix("."), let directory = opendir(path) else { return nil }
            defer { closedir(directory) }
            var found: String?
            while found == nil, let entry = readdir(directory) {
                let name = withUnsafePointer(to: &entry.pointee.d_name) {
                    $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
                }
                if name.lowercased() == part { found = name }
            }
            guard let found else { return nil }
            path += "/" + found
        }
        return path
    }

    private static func read(_ path: String) -> [UInt8]? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 1 << 16)
        var count = 0
        while count < bytes.count {
            let more = bytes.withUnsafeMutableBytes { Glibc.read(file, $0.baseAddress! + count, $0.count - count) }
            guard more > 0 else { return more == 0 ? Array(bytes.prefix(count)) : nil }
            count += more
        }
        return nil
    }
}
