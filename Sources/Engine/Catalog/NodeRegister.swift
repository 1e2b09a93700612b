package import Replication

/// The cluster's nodes: with which disk each came, and where it is reached. Part of the catalog's state. Each node keeps a copy
/// beside its journal, as it has to reach others before it can read the catalog.
///
/// It says what is wanted. The groups' leaders bring their memberships in line with it, one change at a time.
package struct NodeRegister: Equatable, Sendable {
    /// What is wanted of a node.
    package enum Part: Equatable, Sendable {
        /// It votes in every group.
        case member
        /// It follows every group and votes in none: ready to take a lost node's place.
        case spare
        /// The same, as somebody works on it: it takes no place by itself.
        case drained
        /// It loses its votes, stops, and is forgotten. Each vote goes to its successor, where it has one.
        case leaving(to: NodeID?)
    }

    package struct Node: Equatable, Sendable {
        /// As it came. A later disk of the node takes this one's place by itself.
        package var member: MemberID
        /// HOST:PORT of its peer port; empty: as the seed of the cluster's birth has it.
        package var address: String
        package var part: Part

        package init(member: MemberID, address: String, part: Part = .member) {
            self.member = member
            self.address = address
            self.part = part
        }

        package var node: NodeID { self.member.node }
        package var isLeaving: Bool {
            if case .leaving = self.part { true } else { false }
        }
    }

    /// Every node follows every group, and what all of them have to hear costs each of them.
    package static let maxNodes = 9

    /// Counts the changes. 0: as at the cluster's birth.
    package private(set) var version: UInt64
    /// Sorted by number.
    package private(set) var nodes: [Node]

    package init(version: UInt64, nodes: [Node]) {
        self.version = version
        self.nodes = nodes.sorted { $0.node < $1.node }
    }

    package init(founders: [MemberID]) {
        self.init(version: 0, nodes: founders.map { Node(member: $0, address: "") })
    }

    package subscript(node: NodeID) -> Node? { self.nodes.first { $0.node == node } }

    /// Whether the node is to vote. Before the first change nobody asks: the groups' logs alone count.
    package func wants(_ node: NodeID) -> Bool { self.version > 0 && self[node]?.part == .member }

    /// Whether the node is to follow without a vote.
    package func isAside(_ node: NodeID) -> Bool {
        guard self.version > 0, let part = self[node]?.part else { return false }
        return part == .spare || part == .drained
    }

    /// Whether the node is to go, or has gone.
    package func isLeaving(_ node: NodeID) -> Bool { self.version > 0 && self[node]?.isLeaving ?? true }

    /// Who is to have the votes of a node that leaves, one for one.
    package func successor(of node: NodeID) -> NodeID? {
        guard case .leaving(let successor) = self[node]?.part else { return nil }
        return successor
    }

    package enum Change: Equatable, Sendable {
        /// - Parameter part: `member` or `spare`.
        case add(MemberID, address: String, as: Part = .member)
        case remove(NodeID)
        /// The first leaves, and the second takes its place.
        case replace(NodeID, by: NodeID)
        /// It follows without a vote; or votes again, or for the first time where it was a spare.
        case drain(NodeID, Bool)
        /// It is reached elsewhere.
        case move(NodeID, address: String)
        /// No group names the node any more.
        case forget(MemberID)
    }

    /// - Parameter version: of the register that the change was made of. Two commands at once could each leave enough nodes, and
    ///   both together too few.
    package mutating func apply(_ change: Change, madeOf version: UInt64) throws(CatalogRefusal) {
        guard version == self.version else {
            throw CatalogRefusal("another command changed the nodes meanwhile: see `kintsugi node list`, and try again")
        }
        switch change {
        case .add(let member, let address, let part):
            guard self[member.node] == nil else {
                throw CatalogRefusal("node \(member.node) is in the cluster already")
            }
            guard self.nodes.count < Self.maxNodes else {
                throw CatalogRefusal("a cluster has at most \(Self.maxNodes) nodes: remove one first")
            }
            self.nodes.append(Node(member: member, address: address, part: part))
            self.nodes.sort { $0.node < $1.node }
        case .remove(let node):
            let at = try self.place(of: node)
            if case .leaving(nil) = self.nodes[at].part {
                throw CatalogRefusal("node \(node) is being removed already")
            }
            try self.checkLast(node)
            self.nodes[at].part = .leaving(to: nil)
            // Whose place it was to take stays.
            for other in self.nodes.indices where self.nodes[other].part == .leaving(to: node) {
                self.nodes[other].part = .member
            }
        case .replace(let node, let successor):
            let (at, next) = (try self.place(of: node), try self.place(of: successor))
            guard at != next else { throw CatalogRefusal("node \(node) cannot take its own place") }
            for leaver in [self.nodes[at], self.nodes[next]] where leaver.isLeaving {
                throw CatalogRefusal("node \(leaver.node) is being removed already")
            }
            self.nodes[at].part = .leaving(to: successor)
            self.nodes[next].part = .member
        case .drain(let node, let isDrained):
            let at = try self.place(of: node)
            guard !self.nodes[at].isLeaving else { throw CatalogRefusal("node \(node) is being removed already") }
            if isDrained { try self.checkLast(node) }
            self.nodes[at].part = isDrained ? .drained : .member
        case .move(let node, let address):
            self.nodes[try self.place(of: node)].address = address
        case .forget(let member):
            guard let at = self.nodes.firstIndex(where: { $0.member == member && $0.isLeaving }) else {
                throw CatalogRefusal(
                    "node \(member.node) is not being removed", formerly: "node \(member.node) is not to go")
            }
            self.nodes.remove(at: at)
        }
        self.version += 1
    }

    private func place(of node: NodeID) throws(CatalogRefusal) -> Int {
        guard let at = self.nodes.firstIndex(where: { $0.node == node }) else {
            throw CatalogRefusal("there is no node \(node)")
        }
        return at
    }

    private func checkLast(_ node: NodeID) throws(CatalogRefusal) {
        guard self.nodes.contains(where: { $0.node != node && $0.part == .member }) else {
            throw CatalogRefusal(
                "node \(node) is the last one: its data would be lost",
                formerly: "node \(node) is the last one: what it holds would be gone")
        }
    }
}

// MARK: Bytes

extension NodeRegister {
    /// u64 version, u16 count; each a record: member, address, the part.
    package func encoded() -> [UInt8] {
        var out = FieldWriter()
        self.encode(into: &out)
        return out.bytes
    }

    func encode(into out: inout FieldWriter) {
        out.put(self.version)
        out.put(UInt16(self.nodes.count))
        for node in self.nodes {
            out.record { out in
                out.put(node.member)
                out.put(node.address)
                node.part.encode(into: &out)
            }
        }
    }

    /// Nil where the bytes are none.
    package init?(encoded bytes: [UInt8]) {
        let register = bytes.withUnsafeBytes { bytes -> NodeRegister? in
            var reader = FieldReader(bytes)
            return NodeRegister(&reader).flatMap { reader.isAtEnd ? $0 : nil }
        }
        guard let register else { return nil }
        self = register
    }

    init?(_ reader: inout FieldReader) {
        guard let version = reader.take(UInt64.self), let count = reader.take(UInt16.self) else { return nil }
        var nodes: [Node] = []
        for _ in 0..<count {
            guard var record = reader.record(), let member = record.member(), let address = record.text(),
                let part = Part(&record), !nodes.contains(where: { $0.node == member.node })
            else { return nil }
            nodes.append(Node(member: member, address: address, part: part))
        }
        self.init(version: version, nodes: nodes)
    }
}

extension NodeRegister.Part {
    /// u8: 0 member, 1 leaving, 2 spare, 3 drained; then, of one that is leaving to another, u32 that one.
    func encode(into out: inout FieldWriter) {
        switch self {
        case .member: out.put(UInt8(0))
        case .spare: out.put(UInt8(2))
        case .drained: out.put(UInt8(3))
        case .leaving(let successor):
            out.put(UInt8(1))
            if let successor { out.put(successor.rawValue) }
        }
    }

    init?(_ reader: inout FieldReader) {
        switch reader.take(UInt8.self) {
        case 0: self = .member
        case 1: self = .leaving(to: reader.take(UInt32.self).map { NodeID($0) })
        case 2: self = .spare
        case 3: self = .drained
        default: return nil
        }
    }

    /// In the file beside the journal; empty for a member.
    package var text: String {
        switch self {
        case .member: ""
        case .spare: "spare"
        case .drained: "drained"
        case .leaving(nil): "leaving"
        case .leaving(let successor?): "leaving-to-\(successor)"
        }
    }

    package init?(text: String) {
        switch text {
        case "": self = .member
        case "spare": self = .spare
        case "drained": self = .drained
        case "leaving": self = .leaving(to: nil)
        default:
            guard text.hasPrefix("leaving-to-"), let node = UInt32(text.dropFirst("leaving-to-".count)) else {
                return nil
            }
            self = .leaving(to: NodeID(node))
        }
    }
}

extension NodeRegister.Change {
    /// u8 kind: 1 add: member, address; 2 remove: u32 node; 3 forget: member; 4 add as another part: member, address, part;
    /// 5 replace: u32 node, u32 successor; 6 drain: u32 node, u8 whether; 7 move: u32 node, address.
    func encode(into out: inout FieldWriter) {
        switch self {
        case .add(let member, let address, let part):
            out.put(UInt8(part == .member ? 1 : 4))
            out.put(member)
            out.put(address)
            if part != .member { part.encode(into: &out) }
        case .remove(let node):
            out.put(UInt8(2))
            out.put(node.rawValue)
        case .forget(let member):
            out.put(UInt8(3))
            out.put(member)
        case .replace(let node, let successor):
            out.put(UInt8(5))
            out.put(node.rawValue)
            out.put(successor.rawValue)
        case .drain(let node, let isDrained):
            out.put(UInt8(6))
            out.put(node.rawValue)
            out.put(UInt8(isDrained ? 1 : 0))
        case .move(let node, let address):
            out.put(UInt8(7))
            out.put(node.rawValue)
            out.put(address)
        }
    }

    init?(_ reader: inout FieldReader) {
        func number() -> NodeID? { reader.take(UInt32.self).map { NodeID($0) } }
        let kind = reader.take(UInt8.self)
        switch kind {
        case 1, 4:
            guard let member = reader.member(), let address = reader.text(),
                let part = kind == 1 ? .member : NodeRegister.Part(&reader)
            else { return nil }
            self = .add(member, address: address, as: part)
        case 2:
            guard let node = number() else { return nil }
            self = .remove(node)
        case 3:
            guard let member = reader.member() else { return nil }
            self = .forget(member)
        case 5:
            guard let node = number(), let successor = number() else { return nil }
            self = .replace(node, by: successor)
        case 6:
            guard let node = number(), let isDrained = reader.take(UInt8.self) else { return nil }
            self = .drain(node, isDrained == 1)
        case 7:
            guard let node = number(), let address = reader.text() else { return nil }
            self = .move(node, address: address)
        default: return nil
        }
    }
}
