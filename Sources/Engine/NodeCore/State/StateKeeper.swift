/// The parts that write, compare, send and repair the groups' states.
package final class StateKeeper {
    package let checkpoints: CheckpointWriter
    package let loader: StateLoader
    package let healer: SnapshotHealer
    package let judge: StateJudge
    let logLimit: LogLimit
    package let sender: SnapshotSender
    package let receiver: SnapshotReceiver
    let fetcher: CopyFetcher
    let lender: CopyLender
    let holes: HoleFiller
    package let scrub: RotRepairer
    package let rewinder: Rewinder

    init(
        _ table: GroupTable, journal: JournalBatcher, book: IncidentBook, proof: DiskProof, disks: DiskWatch,
        memory: MemoryKeeper, tails: TailKeeper, bulk: BulkTraffic
    ) {
        self.checkpoints = CheckpointWriter(table, journal: journal, disks: disks, memory: memory)
        self.loader = StateLoader(table)
        self.healer = SnapshotHealer(table, book: book, checkpoints: self.checkpoints, loader: self.loader)
        self.judge = StateJudge(
            table, book: book, checkpoints: self.checkpoints, loader: self.loader, healer: self.healer)
        self.logLimit = LogLimit(table, disks: disks, memory: memory, checkpoints: self.checkpoints, judge: self.judge)
        self.sender = SnapshotSender(
            table, bulk: bulk, checkpoints: self.checkpoints, healer: self.healer, judge: self.judge)
        self.fetcher = CopyFetcher(table, journal: journal, disks: disks, memory: memory, checkpoints: self.checkpoints)
        self.lender = CopyLender(
            table, disks: disks, bulk: bulk, checkpoints: self.checkpoints, judge: self.judge, sender: self.sender)
        self.receiver = SnapshotReceiver(
            table, journal: journal, disks: disks, memory: memory, tails: tails, bulk: bulk,
            checkpoints: self.checkpoints, loader: self.loader, healer: self.healer, judge: self.judge,
            sender: self.sender, fetcher: self.fetcher)
        self.holes = HoleFiller(table, book: book)
        self.scrub = RotRepairer(table, book: book, proof: proof, tails: tails, healer: self.healer)
        self.rewinder = Rewinder(
            table, tails: tails, checkpoints: self.checkpoints, loader: self.loader, judge: self.judge)
    }
}
