import Files

extension ObjectNotes {
    var headers: [(String, String)] {
        var headers: [(String, String)] = []
        if let version { headers.append(("x-amz-version-id", "\(version)")) }
        if self.isDeleteMarker { headers.append(("x-amz-delete-marker", "true")) }
        if let expiry {
            let date = Timestamp(seconds: Int64(min(expiry.time, Self.lastSecond))).http
            headers.append(
                ("x-amz-expiration", "expiry-date=\"\(date)\", rule-id=\"\(PercentEncoding.encode(expiry.rule))\""))
        }
        return headers
    }

    /// Of the year 9999. HTTP has no later dates.
    private static let lastSecond: UInt64 = 253_402_300_799
}
