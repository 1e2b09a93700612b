/// The level of the verdict. What a node serves is what its `ServiceMeter` measures, so the verdict and the ledger agree.
package enum ServiceLevel: String, Encodable, Sendable {
    case healthy
    /// Every space is served, but something is wrong or needs attention.
    case degraded
    /// No node that could be asked serves some space.
    case unavailable

    /// - Parameter problems: incidents whose nodes are not back, and whatever else needs attention.
    package init(unserved: [String], problems: Int) {
        if !unserved.isEmpty {
            self = .unavailable
        } else {
            self = problems > 0 ? .degraded : .healthy
        }
    }

    /// - Parameter served: by each node that could be asked.
    package static func unserved(of spaces: [String], served: [Set<String>]) -> [String] {
        spaces.filter { space in !served.contains { $0.contains(space) } }
    }
}
