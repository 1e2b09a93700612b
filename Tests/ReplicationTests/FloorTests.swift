import Replication
import Testing

/// Founders that have deleted their copies, and begin again with empty ones, while the group lives on elsewhere.
@Suite struct FloorTests {
    /// Node 3 has been away all the time, and knows of no floor.
    private func cluster(floor: LogPosition) -> Cluster {
        Cluster { if $0.me != member(3) { $0.floor = floor } }
    }

    @Test(arguments: [LogPosition(term: 1, index: 9), LogPosition(term: 4, index: 9)])
    func theyElectNobodyWhoLacksTheFloor(floor: LogPosition) {
        let cluster = self.cluster(floor: floor)
        cluster.run(.seconds(5))
        #expect(cluster.leaders.isEmpty)
    }

    @Test func withoutItTheyWouldBeginASecondHistory() {
        let cluster = self.cluster(floor: LogPosition())
        cluster.run(.seconds(5))
        #expect(cluster.leaders.count == 1)
    }

    @Test func anAppointmentOfTheCopyBeforeMakesNoLeader() {
        let term = Term.first(ofEra: 2)
        let cluster = self.cluster(floor: LogPosition(term: term + 1, index: 9))
        let appointment = Appointment(
            version: 5, strategy: .consensus, term: term, primary: member(1), members: Membership(voters: [member(1)]))
        cluster.input(1) { $0.configure(appointment, now: $1, into: &$2) }
        #expect(cluster.leaders.isEmpty)
    }

    @Test(arguments: [Term(3), 4]) func theyFollowNoLeaderOfAnEarlierTerm(term: Term) {
        let cluster = self.cluster(floor: LogPosition(term: 4, index: 9))
        let append = Message.Append(previousIndex: 0, previousTerm: 0, entries: [], commit: 0, round: 1)
        cluster.receive(Message(group: testGroup, from: member(3), to: member(1), term: term, body: .append(append)))
        let leader = cluster[1].replica.leader
        #expect(leader == (term == 4 ? member(3) : nil))
    }
}
