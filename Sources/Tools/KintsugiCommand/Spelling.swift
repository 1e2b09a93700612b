enum Spelling {
    /// The known word that was probably meant: at most so many edits away.
    static func nearest(to word: String, among known: some Sequence<String>, within edits: Int) -> String? {
        let nearest = known.map { (distance: Self.distance(String(word.prefix(100)), $0), word: $0) }.min { $0 < $1 }
        return nearest.flatMap { $0.distance <= edits ? $0.word : nil }
    }

    /// Levenshtein's.
    private static func distance(_ a: String, _ b: String) -> Int {
        let b = Array(b)
        var row = Array(0...b.count)
        for (i, x) in a.enumerated() {
            var diagonal = row[0]
            row[0] = i + 1
            for j in b.indices {
                let above = row[j + 1]
                row[j + 1] = min(above + 1, row[j] + 1, diagonal + (x == b[j] ? 0 : 1))
                diagonal = above
            }
        }
        return row[b.count]
    }
}
