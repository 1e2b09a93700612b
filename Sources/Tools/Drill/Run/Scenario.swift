enum Fault: String, CaseIterable, Encodable {
    case kill, freeze, restart, isolate, cut, deafen, delay, flip, delete, wipe, replace, crash

    /// The kind of incident that the ledger has to record.
    var kind: String {
        switch self {
        case .kill, .freeze, .restart, .replace, .crash: "node"
        case .isolate, .cut, .deafen, .delay: "network"
        case .flip, .delete, .wipe: "data"
        }
    }

    func description(node: Int, other: Int) -> String {
        switch self {
        case .kill: "node \(node) killed"
        case .freeze: "node \(node) frozen"
        case .restart: "node \(node) restarted"
        case .replace: "node \(node) killed and replaced"
        case .crash: "a command crashes all nodes"
        case .isolate: "node \(node) isolated"
        case .cut: "link \(node)-\(other) cut"
        case .deafen: "links to node \(node) cut one way"
        case .delay: "links of node \(node) delayed"
        case .flip: "bit flipped on node \(node)"
        case .delete: "file deleted on node \(node)"
        case .wipe: "disk of node \(node) wiped"
        }
    }
}

package enum Scenario: String, CaseIterable, Encodable, Sendable {
    case smoke, node, network, data, mixed

    /// One round. `smoke` keeps this order, and the others shuffle it.
    var faults: [Fault] { Fault.allCases.filter { self == .smoke || self == .mixed || $0.kind == self.rawValue } }
}
