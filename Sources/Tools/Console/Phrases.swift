import Terminal

/// "a", "a and b", "a, b, c and 2 more".
func listed(_ names: [String]) -> String {
    let shown = names.count > 4 ? Array(names.prefix(3)) + ["\(names.count - 3) more"] : names
    guard shown.count > 1 else { return shown.joined() }
    return "\(shown.dropLast().joined(separator: ", ")) and \(shown.last!)"
}

/// "node 1", "nodes 1 and 2".
func named(_ nodes: [Int]) -> String { (nodes.count == 1 ? "node " : "nodes ") + listed(nodes.map { "\($0)" }) }

func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }

/// As `duration` in seam.js.
func duration(_ milliseconds: Double) -> String {
    switch milliseconds {
    case ..<1000: "\(fixed(milliseconds, milliseconds < 10 ? 1 : 0)) ms"
    case ..<120_000: "\(fixed(milliseconds / 1000, milliseconds < 10_000 ? 1 : 0)) s"
    case ..<7_200_000: "\(fixed(milliseconds / 60_000, 0)) min"
    case ..<172_800_000: "\(fixed(milliseconds / 3_600_000, 0)) h"
    default: "\(fixed(milliseconds / 86_400_000, 0)) days"
    }
}

func size(_ bytes: Int) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"]
    var (value, unit) = (Double(bytes), 0)
    while value >= 1024, unit + 1 < units.count { (value, unit) = (value / 1024, unit + 1) }
    return "\(fixed(value, unit == 0 ? 0 : 1)) \(units[unit])"
}
