import Telemetry

/// Writes Prometheus's text format, one family after the other.
struct PrometheusText {
    typealias Labels = KeyValuePairs<String, String>

    enum Kind: String {
        case counter, gauge, histogram
    }

    private static let bounds =
        (0..<DurationHistogram.boundedBuckets).map { "\(DurationHistogram.bound(of: $0))" } + ["+Inf"]

    private(set) var text = ""
    private var name = ""

    /// The samples that follow belong to this family.
    mutating func family(_ name: String, _ kind: Kind, _ help: String) {
        self.name = "kintsugi_" + name
        self.text += "# HELP \(self.name) \(help)\n# TYPE \(self.name) \(kind.rawValue)\n"
    }

    /// A family with one sample, left out if the value is unknown.
    mutating func gauge(_ name: String, _ value: (some Numeric)?, _ help: String) {
        guard let value else { return }
        self.family(name, .gauge, help)
        self.sample(value)
    }

    mutating func sample(_ value: some Numeric, _ labels: Labels = [:]) {
        self.line("", Self.quoted(labels), "\(value)")
    }

    mutating func histogram(_ histogram: DurationHistogram, _ labels: Labels = [:]) {
        let labels = Self.quoted(labels)
        var count: UInt64 = 0
        for (bucket, bound) in Self.bounds.enumerated() {
            count += histogram[bucket]
            self.line("_bucket", labels + ["le=\"\(bound)\""], "\(count)")
        }
        self.line("_sum", labels, "\(histogram.seconds)")
        self.line("_count", labels, "\(count)")
    }

    private mutating func line(_ suffix: String, _ labels: [String], _ value: String) {
        let braces = labels.isEmpty ? "" : "{\(labels.joined(separator: ","))}"
        self.text += "\(self.name)\(suffix)\(braces) \(value)\n"
    }

    private static func quoted(_ labels: Labels) -> [String] {
        labels.map { name, value in
            var escaped = ""
            for scalar in value.unicodeScalars {
                if scalar == "\"" || scalar == "\\" || scalar == "\n" { escaped += "\\" }
                escaped.unicodeScalars.append(scalar == "\n" ? "n" : scalar)
            }
            return "\(name)=\"\(escaped)\""
        }
    }
}
