import Catalog
import Replication
import Testing

@Suite struct LayoutTests {
    private static let members = (UInt32(1)...5).map {
        MemberID(node: NodeID($0), incarnation: Incarnation(high: 1, low: 1))
    }
    private let machine = Self.empty()

    private static func empty() -> CatalogMachine {
        CatalogMachine(hashKey: HashKey(ClusterID(high: 1, low: 2)), strategy: .consensus, founders: Self.members)
    }

    private func apply(_ command: CatalogCommand, cutBy count: Int = 0) {
        var call = Call()
        _ = command.encoded().dropLast(count).withUnsafeBytes { self.machine.apply($0, &call) }
    }

    @Test(arguments: ["", "a/", "/a", "a//b", "a b", "é", "a/b/c/d/e", String(repeating: "a", count: 64)])
    func aMalformedZoneIsRefused(text: String) { #expect(Zone(text) == nil) }

    @Test(arguments: [
        ("eu/a/1 eu/a/2 eu/b/1", "eu/a eu/b"), ("a/1 a/2 none", "a none"), ("a a a", "a"), ("none none none", ""),
    ])
    func zonesAreNamedAtTheHighestLevelThatDiffers(zones: String, names: String) {
        let zones = zones.split(separator: " ").map { Zone(String($0))! }
        let domains = Zone.domains(of: Self.members.prefix(3).map(\.node)) { zones[Int($0.rawValue) - 1] }
        #expect(domains.map(\.name).joined(separator: " ") == names)
    }

    @Test func anUpgradedClusterMovesNoCopiesUntilAsked() {
        self.apply(.raise(to: 6))
        self.apply(.layout(.setMode(.off)))
        #expect(self.machine.layout == Layout())
        self.apply(.raise(to: 7))
        #expect(self.machine.layout.mode == .leaders)
        self.apply(.layout(.setMode(.on)))
        self.apply(.raise(to: 7))
        #expect(self.machine.layout.mode == .on)
    }

    @Test func changesSurviveASnapshotAndTruncatedOnesDoNothing() throws {
        self.apply(.raise(to: 7))
        var site = Layout.Site(zone: Zone("a/b")!, maxMemory: 9)
        (site.distances, site.isImpeded) = ([NodeID(2): 40, NodeID(3): 0], true)
        let changes: [Layout.Change] = [
            .report(NodeID(1), site), .plan(preferred: [.default: NodeID(2)], holds: [:], madeOf: 0),
            .hold(.system, Layout.Hold(node: nil, after: 3)), .setMode(.off),
        ]
        var expected = Layout()
        for change in changes {
            for count in 1..<CatalogCommand.layout(change).encoded().count { self.apply(.layout(change), cutBy: count) }
            #expect(self.machine.layout == expected)
            self.apply(.layout(change))
            expected.apply(change)
            let copy = Self.empty()
            try self.machine.snapshot().withUnsafeBytes { try copy.restore($0) }
            #expect(copy.layout == expected)
        }
    }

    @Test func aLatePlanDoesNotUndoAHold() {
        var layout = Layout()
        layout.apply(.hold(.default, Layout.Hold(node: NodeID(3), after: 1)))
        layout.apply(.plan(preferred: [.default: NodeID(2)], holds: [:], madeOf: 0))
        #expect(layout.preferred.isEmpty && layout.holds.count == 1)
    }

    @Test func newCopiesGoToDifferentZones() throws {
        self.apply(.raise(to: 7))
        for (member, zone) in zip(Self.members, ["a", "a", "b", "b", "c"]) {
            self.apply(.layout(.report(member.node, Layout.Site(zone: Zone(zone)!, maxMemory: 1))))
        }
        for name in ["x", "y"] {
            var wish = SpaceTable.Wish(name: name, kind: .cache, members: Self.members)
            (wish.isPlaced, wish.copies) = (true, 3)
            self.apply(.create(wish))
        }
        let placements = self.machine.spaces.spaces.compactMap(\.placement)
        let wanted: [[UInt32]] = placements.map { $0.wanted.map(\.rawValue) }
        #expect(wanted == [[1, 3, 5], [2, 4, 5]])
        // Node 3 leaves. Node 2 has fewer copies than node 4, but shares node 1's zone.
        let candidates = Self.members.map(\.node).filter { $0 != NodeID(3) }.map {
            SpacePlacement.Candidate(
                $0, isUp: true, load: Int($0.rawValue), hasRoom: true, zone: self.machine.layout.zone(of: $0))
        }
        let change = placements[0].wish(copies: 3, among: candidates, by: self.machine.register)
        #expect(change == .want([NodeID(1), NodeID(4), NodeID(5)], resting: []))
    }
}
