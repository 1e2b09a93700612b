/// The parts that decide who keeps and who leads each group.
package final class ClusterController {
    package let changer: MemberChanger
    let sets: InSyncKeeper
    let appointer: Appointer
    let placer: Placer
    package let planner: ChangePlanner
    package let balancer: Balancer
    package let recoverer: Recoverer

    init(
        _ table: GroupTable, journal: JournalBatcher, book: IncidentBook, decisions: Decisions, proof: DiskProof,
        disks: DiskWatch, memory: MemoryKeeper, contents: ContentsWatch, eligibility: LeaderEligibility,
        tails: TailKeeper, visits: GuestKeeper
    ) {
        self.changer = MemberChanger(table, proof: proof, contents: contents, tails: tails, visits: visits)
        self.sets = InSyncKeeper(table, decisions: decisions, proof: proof, disks: disks)
        self.appointer = Appointer(
            table, decisions: decisions, proof: proof, disks: disks, visits: visits, changer: self.changer,
            sets: self.sets)
        self.placer = Placer(table, decisions: decisions, disks: disks, memory: memory)
        self.planner = ChangePlanner(table, disks: disks, placer: self.placer)
        self.balancer = Balancer(
            table, book: book, decisions: decisions, disks: disks, memory: memory, eligibility: eligibility,
            changer: self.changer, placer: self.placer)
        self.recoverer = Recoverer(
            table, journal: journal, book: book, proof: proof, disks: disks, visits: visits, placer: self.placer)
    }
}
