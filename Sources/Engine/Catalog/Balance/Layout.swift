package import Replication

/// What balancing may move.
package enum BalanceMode: UInt8, CaseIterable, Sendable {
    case off = 0
    case leaders = 1
    /// Leaders and copies.
    case on = 2
}

/// Where the nodes stand, and where leadership is to go (docs/decisions/0048-zones-and-balance.md). Part of the catalog's state
/// from version 7 on. No group's safety depends on it.
package struct Layout: Equatable, Sendable {
    /// What a node reports about itself.
    package struct Site: Equatable, Sendable {
        package var zone: Zone
        package var maxMemory: Int
        /// Its disk is sick or full, or its clock is off: it is given neither copies nor leadership.
        package var isImpeded = false
        /// Round trips to its peers, in milliseconds.
        package var distances: [NodeID: UInt16] = [:]
        /// Bytes of its disk that new copies may take, rounded down.
        package var freeDisk = Int.max
        /// Where it takes SQL sessions that other nodes relay. The port is 0 while it takes none.
        package var relayHost = ""
        package var relayPort: UInt16 = 0

        package init(zone: Zone, maxMemory: Int) {
            self.zone = zone
            self.maxMemory = maxMemory
        }
    }

    /// An operator's transfer. Balancing leaves the group alone until the chosen node has lost the leadership.
    package struct Hold: Equatable, Sendable {
        /// Nil: whichever node leads next.
        var node: NodeID?
        /// The group's term before the transfer.
        var term: Term

        package init(node: NodeID?, after term: Term) {
            self.node = node
            self.term = term
        }

        /// What remains of it under this leader.
        package func following(_ leader: NodeID, in term: Term) -> Hold? {
            guard term > self.term else { return self }
            return self.node ?? leader == leader ? Hold(node: leader, after: self.term) : nil
        }
    }

    package enum Change: Equatable, Sendable {
        case report(NodeID, Site)
        /// Also ends all holds.
        case setMode(BalanceMode)
        case hold(GroupID, Hold)
        /// Void at another version, so that a plan never undoes an operator's command that it has not seen.
        case plan(preferred: [GroupID: NodeID], holds: [GroupID: Hold], madeOf: UInt64)
    }

    /// Counts the operators' commands.
    package private(set) var version: UInt64 = 0
    package private(set) var mode = BalanceMode.on
    package private(set) var sites: [NodeID: Site] = [:]
    /// Only of groups whose leadership is to move.
    package private(set) var preferred: [GroupID: NodeID] = [:]
    package private(set) var holds: [GroupID: Hold] = [:]

    package init() {}

    package func zone(of node: NodeID) -> Zone { self.sites[node]?.zone ?? .unnamed }

    /// In milliseconds, by the lower of the two nodes' reports. 0 if neither has measured it.
    package func distance(_ a: NodeID, _ b: NodeID) -> Int {
        let (there, back) = (self.sites[a]?.distances[b], self.sites[b]?.distances[a])
        return Int(min(there ?? back ?? 0, back ?? .max))
    }

    package mutating func apply(_ change: Change) {
        switch change {
        case .report(let node, let site): self.sites[node] = site
        case .setMode(let mode):
            self.mode = mode
            self.preferred = [:]
            self.holds = [:]
            self.version += 1
        case .hold(let group, let hold):
            self.holds[group] = hold
            self.preferred[group] = nil
            self.version += 1
        case .plan(let preferred, let holds, let version):
            if version == self.version { (self.preferred, self.holds) = (preferred, holds) }
        }
    }

    /// Forgets the nodes and groups that are gone, which bounds its size.
    mutating func follow(_ register: NodeRegister, _ spaces: SpaceTable) {
        self.sites = self.sites.filter { register[$0.key] != nil }
        self.preferred = self.preferred.filter { $0.key == .system || spaces[$0.key] != nil }
        self.holds = self.holds.filter { $0.key == .system || spaces[$0.key] != nil }
    }
}

// MARK: Bytes

extension Layout {
    /// u64 version, u8 mode, the sites, the preferred leaders, the holds.
    func encode(into out: inout FieldWriter) {
        out.put(self.version)
        out.put(self.mode.rawValue)
        self.sites.encode(into: &out)
        self.preferred.encode(into: &out)
        self.holds.encode(into: &out)
    }

    init?(_ reader: inout FieldReader) {
        guard let version = reader.take(UInt64.self), let mode = reader.take(UInt8.self).flatMap(BalanceMode.init),
            let sites = [NodeID: Site].read(&reader), let preferred = [GroupID: NodeID].read(&reader),
            let holds = [GroupID: Hold].read(&reader)
        else { return nil }
        self.version = version
        self.mode = mode
        self.sites = sites
        self.preferred = preferred
        self.holds = holds
    }
}
