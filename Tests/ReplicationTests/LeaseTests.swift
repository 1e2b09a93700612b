import Catalog
import Replication
import Testing

private let length = ReadLease.standardLength
private let promise = LeasePromise.length(ofLease: length)

extension Cluster {
    /// All members hear of the choice, and the wait that follows a change is over.
    fileprivate func choose(_ modes: ReadMode...) {
        var policy = ReadPolicy()
        for mode in modes { policy.choose(mode) }
        for member in self.members {
            self.input(member.id.node.rawValue) { $0.follow(policy, now: $1, into: &$2) }
        }
        self.run(promise)
    }

    /// Whether a read is answered before any message has moved.
    fileprivate func readsAtOnce(_ number: UInt32) -> Bool {
        let answered = self[number].reads.count
        self.read(number, ticket: UInt64(answered + 1))
        return self[number].reads.count > answered
    }

    fileprivate func holdsLease(_ number: UInt32) -> Bool { self[number].replica.holdsLease(at: self.now) }

    fileprivate var serving: [UInt32] { self.leaders.filter { self[$0].replica.hasCommittedInTerm } }
}

extension Message {
    fileprivate func isLease(_ step: LeaseStep) -> Bool {
        if case .lease(step, _) = self.body { true } else { false }
    }
}

@Suite struct LeaseTests {
    /// Node 1 leads, and has not read yet.
    private func elected(others: [UInt32] = []) -> Cluster {
        let cluster = Cluster(others: others) { $0.leaseLength = length }
        cluster.elect(1)
        cluster.choose(.lease)
        return cluster
    }

    private func leased() -> Cluster {
        let cluster = self.elected()
        #expect(!cluster.readsAtOnce(1))
        cluster.settle()
        return cluster
    }

    /// Node 1 is the primary, and has a lease.
    private func appointed() -> AppointedCluster {
        let group = AppointedCluster { $0.leaseLength = length }
        group.appoint(1)
        group.confirm(1)
        group.cluster.choose(.lease)
        #expect(!group.cluster.readsAtOnce(1))
        group.cluster.settle()
        #expect(!group.cluster.holdsLease(1), "the catalog has not confirmed it")
        group.confirm(1)
        return group
    }

    @Test func readsTakeNoRoundUntilTheLeaseEnds() {
        let cluster = self.leased()
        #expect(cluster.readsAtOnce(1))
        #expect(cluster.take().isEmpty)
        cluster.advance(length - 1)
        #expect(cluster.readsAtOnce(1))
        cluster.drop()
        cluster.advance(1)
        #expect(!cluster.readsAtOnce(1))
    }

    @Test func aFollowersReadTakesOneExchange() {
        let cluster = self.leased()
        cluster.read(2, ticket: 7)
        cluster.deliver(to: 1)
        cluster.deliver(to: 2)
        #expect(cluster[2].reads.map(\.ticket) == [7])
    }

    @Test func anIdleGroupSendsNothing() {
        let cluster = self.leased()
        #expect(cluster.members.allSatisfy { $0.replica.deadline == nil })
        cluster.advance(.seconds(10))
        cluster.input(1) { _, _, _ in }
        #expect(cluster.take().isEmpty)
    }

    @Test func aLeaseCountsFromItsRequest() {
        let cluster = self.elected()
        cluster.read(1, ticket: 1)
        cluster.deliver(from: 1)
        cluster.advance(length)
        cluster.deliver(to: 1)
        #expect(!cluster.readsAtOnce(1))
    }

    @Test func theNextLeaderWaitsForThePromises() {
        let cluster = self.leased()
        cluster.cuts = [(1, 2), (1, 3)]
        cluster.suspect(1, by: 2, 3)
        cluster.run(promise - .milliseconds(10))
        #expect(cluster.serving == [1])
        cluster.run(.milliseconds(10))
        #expect(cluster.serving.contains { $0 != 1 })
    }

    /// Of the two survivors, the candidate is 3. Whichever of them has promised, the wait is the same.
    @Test(arguments: [UInt32(2), 3]) func onePromiseIsEnough(unpromised: UInt32) {
        let cluster = self.elected()
        cluster.cuts = [(1, unpromised)]
        cluster.read(1, ticket: 1)
        cluster.settle()
        cluster.cuts = [(1, 2), (1, 3)]
        cluster.suspect(1, by: 2, 3)
        cluster.run(promise - .milliseconds(10))
        #expect(cluster.serving == [1])
        cluster.run(.milliseconds(10))
        #expect(cluster.serving.contains { $0 != 1 })
    }

    @Test func aTransferCostsNoWait() {
        let cluster = self.leased()
        #expect(cluster.transfer(1, to: 2))
        #expect(!cluster.readsAtOnce(1))
        cluster.settle()
        #expect(cluster.serving == [2])
    }

    @Test func aLateReleaseCancelsNoLaterPromise() {
        let cluster = self.leased()
        #expect(cluster.transfer(1, to: 2))
        let releases = cluster.take().filter { $0.isLease(.release) }
        #expect(releases.count == 2)
        cluster.timeOut(1)
        cluster.read(1, ticket: 9)
        cluster.settle()
        #expect(cluster.readsAtOnce(1))
        for release in releases { cluster.receive(release) }
        cluster.cuts = [(1, 2), (1, 3)]
        cluster.suspect(1, by: 2, 3)
        cluster.settle()
        #expect(cluster.serving == [1])
    }

    @Test func aGrantFromBeforeAReleaseCountsNoMore() {
        let cluster = self.elected()
        cluster.read(1, ticket: 1)
        cluster.deliver(from: 1)
        let grants = cluster.take { $0.isLease(.grant) }
        #expect(grants.count == 2)
        #expect(cluster.transfer(1, to: 2))
        let unready = Message.AppendReply(outcome: .readiness(.unable), round: 0)
        cluster.receive(Message(group: testGroup, from: member(2), to: member(1), term: 1, body: .appendReply(unready)))
        #expect(cluster[1].replica.isTransferring == false)
        for grant in grants { cluster.receive(grant) }
        #expect(!cluster.holdsLease(1))
    }

    @Test func newVotersHaveToGrantItToo() {
        let cluster = self.elected(others: [4, 5])
        cluster.read(1, ticket: 1)
        cluster.settle()
        #expect(cluster.holdsLease(1))
        cluster.change(1, voters: [1, 4, 5])
        #expect(!cluster.holdsLease(1))
    }

    @Test func aReturnToQuorumEndsIt() {
        let cluster = self.leased()
        cluster.choose(.lease, .quorum)
        for _ in 0..<2 {
            #expect(!cluster.readsAtOnce(1))
            cluster.settle()
        }
    }

    @Test func everyInSyncReplicaHasToGrantIt() {
        let group = self.appointed()
        #expect(group.cluster.readsAtOnce(1))
        group.cluster.cuts = [(1, 3)]
        group.cluster.advance(length)
        #expect(!group.cluster.readsAtOnce(1))
        group.cluster.settle()
        group.confirm(1)
        #expect(!group.cluster.readsAtOnce(1))
    }

    @Test func anAppointeeWaitsOutItsPromiseAndAdmitsNobody() {
        let group = self.appointed()
        group.cluster.cuts = [(1, 2), (1, 3)]
        group.change(.appoint(group.primary(2), lost: members(1)))
        group.tell(2, 3)
        group.cluster.run(promise - .milliseconds(10))
        #expect(group.cluster.serving == [1])
        #expect(!group.cluster.input(2) { replica, _, _ in replica.admit(member(1)) })
        group.cluster.run(.milliseconds(10))
        #expect(group.cluster.serving == [1, 2])
        #expect(group.cluster.input(2) { replica, _, _ in replica.admit(member(1)) })
    }

    /// The copy that is recovered was not in sync, and has promised nothing.
    @Test func aRecoveryWaitsAFullLease() {
        let group = self.appointed()
        group.cluster.cuts = [(1, 3), (2, 3)]
        group.cluster.run(promise)
        let log = GroupRecord.LogEnd(index: group.cluster[3].replica.lastIndex, term: group.cluster[3].replica.lastTerm)
        let isRecovered = group.record.recover(from: group.primary(3), log, madeOf: group.record.version)
        #expect(isRecovered)
        group.tell(3)
        group.confirm(3)
        group.cluster.run(promise - .milliseconds(10))
        #expect(group.cluster.serving == [1])
        group.cluster.run(.milliseconds(10))
        #expect(group.cluster.serving == [1, 3])
    }
}
