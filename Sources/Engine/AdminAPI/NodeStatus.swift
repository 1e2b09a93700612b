/// What a node reports about itself. Optional fields are missing from earlier releases, and for a node that does not answer.
package struct NodeStatus: Codable, Equatable, Sendable {
    package struct Group: Codable, Equatable, Sendable {
        package var group: String
        package var role: GroupRole
        package var era: UInt32
        /// Within the era.
        package var term: UInt32
        package var commit: UInt64
        package var applied: UInt64
        /// How far a cache's own clock is ahead of a majority's; negative if it is behind. Only its leader tells, and only
        /// while that clock is wrong.
        package var clock_ahead_ms: Int64?

        package init(group: String, role: GroupRole, era: UInt32, term: UInt32, commit: UInt64, applied: UInt64) {
            self.group = group
            self.role = role
            self.era = era
            self.term = term
            self.commit = commit
            self.applied = applied
        }

        package var leads: Bool { self.role == .leader || self.role == .primary }
    }

    package struct Peer: Codable, Equatable, Sendable {
        package var id: Int
        /// Empty if unknown.
        package var redis: String
        package var up: Bool
        /// Nil if there is no connection.
        @Nullable package var encrypted: Bool?
        /// Why the two nodes refuse each other's connections, if only an operator can change that.
        package var refusal: PeerRefusal?
        /// True if its heartbeats arrive only over TCP, and otherwise missing.
        package var lacks_udp: Bool?
        /// Missing unless it is behind in groups that this node leads.
        package var catch_up: CatchUp?

        package init(id: Int, redis: String, up: Bool, encrypted: Bool? = nil) {
            self.id = id
            self.redis = redis
            self.up = up
            self.encrypted = encrypted
        }
    }

    package struct CatchUp: Codable, Equatable, Sendable {
        package var spaces: Int
        package var bytes_sent: Int
        package var bytes_left: Int
        /// Missing while the gap does not close.
        package var seconds_left: Int?
        /// Clients write too fast for it to end.
        package var is_outrun: Bool

        package init(spaces: Int, bytes_sent: Int, bytes_left: Int, seconds_left: Int?, is_outrun: Bool) {
            self.spaces = spaces
            self.bytes_sent = bytes_sent
            self.bytes_left = bytes_left
            self.seconds_left = seconds_left
            self.is_outrun = is_outrun
        }

        /// Of one node, from all that send to it.
        package init?(of node: Int, by statuses: [NodeStatus]) {
            let parts = statuses.compactMap { $0.peers?.first { $0.id == node }?.catch_up }
            guard !parts.isEmpty else { return nil }
            let seconds = parts.compactMap(\.seconds_left)
            func sum(_ field: (CatchUp) -> Int) -> Int { parts.reduce(0) { $0 &+ field($1) } }
            self.init(
                spaces: sum(\.spaces), bytes_sent: sum(\.bytes_sent), bytes_left: sum(\.bytes_left),
                seconds_left: seconds.count == parts.count ? seconds.max() : nil,
                is_outrun: parts.contains(where: \.is_outrun))
        }
    }

    package struct Certificate: Codable, Equatable, Sendable {
        /// ISO 8601.
        package var expires: String
        /// It needs to be renewed.
        package var is_due: Bool
        /// Clients that speak plain text are refused.
        package var is_required: Bool?
        /// The next three are missing unless it comes from the cluster's own authority.
        package var authority: AuthorityInfo?
        package var names: [String]?
        /// When the node issues the next one, in ISO 8601.
        package var renews: String?

        package init(expires: String, is_due: Bool) {
            self.expires = expires
            self.is_due = is_due
        }
    }

    /// The chunks of files that the node lacks.
    package struct Chunks: Codable, Equatable, Sendable {
        /// Still to be fetched, out of `total`.
        package var missing: Int
        package var total: Int
        /// No node has them.
        package var lost: Int
        package var disk_full: Bool

        package init(missing: Int, total: Int, lost: Int, disk_full: Bool) {
            self.missing = missing
            self.total = total
            self.lost = lost
            self.disk_full = disk_full
        }
    }

    package var id: Int
    package var state: NodeState
    package var disk: DiskState?
    /// True if the disk works, but much more slowly than its peers'. Otherwise missing.
    package var is_disk_slow: Bool?
    package var run: UInt64?
    package var groups: [Group]
    /// All of the cluster's, including those without a copy here.
    package var spaces: [String]?
    package var peers: [Peer]?
    /// For clients; nil if they speak plain text.
    @Nullable package var certificate: Certificate?
    /// True if it refuses TLS clients because it cannot load a certificate, and otherwise missing.
    package var lacks_certificate: Bool?
    /// It has reached `max-memory`.
    package var full: Bool?
    /// Compared with a majority's clocks; nil if its clock is right.
    @Nullable package var clock_ahead_ms: Int64?
    /// The addresses of its ports besides Redis's, by name.
    package var listeners: [String: String]?
    /// Missing unless the cluster has one. Any node may hold it.
    package var floating_address: String?
    package var chunks: Chunks?
    /// The spaces that it cannot serve.
    package var unserved: [String]?
    /// In the whole cluster. Missing if there are none.
    package var halted: [HaltedCommand]?
    /// In the whole cluster. Missing if there are none.
    package var bans: [BanInfo]?
    /// If it waits because its disk is an older copy: what the operator can do.
    @Nullable package var rolled_back: String?

    package init(
        id: Int, state: NodeState, disk: DiskState? = nil, run: UInt64? = nil, groups: [Group], spaces: [String]? = nil,
        peers: [Peer]? = nil, certificate: Certificate? = nil, full: Bool? = nil, clock_ahead_ms: Int64? = nil,
        listeners: [String: String]? = nil, chunks: Chunks? = nil, unserved: [String]? = nil, rolled_back: String? = nil
    ) {
        self.id = id
        self.state = state
        self.disk = disk
        self.run = run
        self.groups = groups
        self.spaces = spaces
        self.peers = peers
        self.certificate = certificate
        self.full = full
        self.clock_ahead_ms = clock_ahead_ms
        self.listeners = listeners
        self.chunks = chunks
        self.unserved = unserved
        self.rolled_back = rolled_back
    }
}

/// A transfer of leadership that has been requested.
package struct TransferOutcome: Codable, Equatable, Sendable {
    package var group: String
    package var from: Int
    /// Nil if the leader chooses.
    @Nullable package var to: Int?

    package init(group: String, from: Int, to: Int? = nil) {
        self.group = group
        self.from = from
        self.to = to
    }
}

package struct ResumeOutcome: Codable, Equatable, Sendable {
    /// False if the node was not waiting.
    package var resumes: Bool
    /// Nodes whose disks are set aside when they return.
    package var aside: [Int]?

    package init(resumes: Bool, aside: [Int]? = nil) {
        self.resumes = resumes
        self.aside = aside
    }
}
