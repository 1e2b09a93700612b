import Replication
import Terminal

/// The comparison as an SVG picture, on a card of its own: readable on light and dark pages.
extension Comparison {
    /// No variables: not every program that draws SVG knows them.
    private static let style = """
        text { font-family: system-ui, -apple-system, "Segoe UI", Roboto, sans-serif; font-size: 13px; fill: #1f2328 }
        .card { fill: #ffffff; stroke: #d8dee4 }
        .title { font-size: 19px; font-weight: 600 } .head { font-weight: 600 }
        .quiet { fill: #59636e } .small { font-size: 12px } .end { text-anchor: end }
        .b0 { fill: #2f7fb8 } .b1 { fill: #c08a1e } .b2 { fill: #8a5a9e }
        @media (prefers-color-scheme: dark) {
          text { fill: #e6edf3 } .quiet { fill: #9198a1 } .card { fill: #161b22; stroke: #30363d }
          .b0 { fill: #5aa9e0 } .b1 { fill: #e0ae45 } .b2 { fill: #bb8ccf }
        }
        """
    private static let (width, left, right) = (880, 32, 848)
    private static let (barHeight, barStep, groupStep) = (13, 17, 66)
    private static let columns = [32, 312, 592]

    package var picture: String {
        var body = ""
        func text(_ x: Int, _ y: Int, _ words: String, _ style: String = "") {
            body += "<text x=\"\(x)\" y=\"\(y)\" class=\"\(style)\">\(words)</text>\n"
        }
        /// One for each strategy, with its value beside it.
        func bars(_ x: Int, _ y: Int, width: Int, _ values: [Double], of most: Double, digits: Int = 0) {
            for (at, value) in values.enumerated() {
                let top = y + at * Self.barStep
                let length = max(2, Int(Double(width) * value / max(most, 0.001)))
                body +=
                    "<rect x=\"\(x)\" y=\"\(top)\" width=\"\(length)\" height=\"\(Self.barHeight)\" rx=\"2\" class=\"b\(at)\"/>\n"
                text(x + length + 6, top + 11, fixed(value, digits), "small")
            }
        }
        text(Self.left, 42, "Three ways to recover, under the same load and the same faults", "title")
        text(
            Self.left, 64, "Three nodes and all clients on one machine. Drawn by: kintsugi compare --svg FILE", "quiet")
        for (at, row) in self.strategies.enumerated() {
            let x = Self.columns[at]
            body += "<rect x=\"\(x)\" y=\"84\" width=\"12\" height=\"12\" rx=\"2\" class=\"b\(at)\"/>\n"
            text(x + 19, 95, row.strategy, "head")
            guard let strategy = Strategy(name: row.strategy) else { continue }
            text(x + 19, 113, "acknowledged on \(strategy.durability)", "quiet small")
            text(x + 19, 130, "\(strategy.copies(toLose: 1)) copies, so that one may be lost", "quiet small")
        }
        let speeds = self.strategies.map(\.ops_per_s)
        text(Self.columns[0], 164, "Writes a second", "head")
        bars(Self.columns[0], 174, width: 190, speeds, of: speeds.max() ?? 1)
        for (column, title, values) in [
            (1, "Half of them within, ms", self.strategies.map { $0.p50_us / 1000 }),
            (2, "99 of 100 within, ms", self.strategies.map { $0.p99_us / 1000 }),
        ] {
            text(Self.columns[column], 164, title, "head")
            bars(
                Self.columns[column], 174, width: 190, values, of: self.strategies.map(\.p99_us).max()! / 1000,
                digits: 1)
        }
        text(Self.left, 260, "No write is acknowledged for, ms", "head")
        text(Self.right, 260, "acknowledged writes lost", "head end")
        let gaps = self.byFault.flatMap { $0.results.map(\.gap_ms) }
        var y = 274
        for (kind, results) in self.byFault {
            text(Self.left, y + 28, kind.title)
            bars(250, y, width: 430, results.map(\.gap_ms), of: gaps.max() ?? 1)
            for (at, result) in results.enumerated() {
                text(Self.right, y + at * Self.barStep + 11, "\(result.writes_lost)", "small end")
            }
            y += Self.groupStep
        }
        let height = y + 8
        return """
            <svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 \(Self.width) \(height)" width="\(Self.width)" \
            height="\(height)" role="img" aria-label="Comparison of primary-backup, in-sync and consensus">
            <style>\(Self.style)</style>
            <rect x="0.5" y="0.5" width="\(Self.width - 1)" height="\(height - 1)" rx="10" \
            class="card"/>
            \(body)</svg>

            """
    }
}
