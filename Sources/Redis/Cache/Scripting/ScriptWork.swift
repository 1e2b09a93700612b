internal import CScripts

/// What a script's calls count against the work that ends it. That must be the same on every replica, wherever its turns end.
///
/// A call is charged what its command takes from the budget. It runs in slices that all have the same budget, so it pauses at the
/// same steps everywhere, and repeats the same work when it resumes. A turn ends only between slices.
extension CacheMachine {
    /// What a call takes from the turn, beside its command's work.
    private static let callWork = 4000
    /// What the script is charged for that.
    private static let callCharge = 1000
    private static let sliceWork = 1 << 20

    /// Before its first slice.
    func charge(_ run: ScriptRun, forCalling command: UnsafeRawBufferPointer) {
        self.budget -= Self.callWork
        let work = self.isBeforeVersion9 ? self.estimatedWork(command) : Self.callCharge + command.count
        kintsugi_script_did_work(run.pointer, Int64(work))
    }

    /// Runs slices of a call until one says that it is done; false where the turn ends first.
    func charge(_ run: ScriptRun, forSlices slice: () -> Bool) -> Bool {
        guard !self.isBeforeVersion9 else { return slice() }
        repeat {
            let turn = self.budget
            self.budget = Self.sliceWork
            run.waivedWork = 0
            let isDone = slice()
            let work = Self.sliceWork - self.budget
            self.budget = turn - work
            kintsugi_script_did_work(run.pointer, Int64(max(0, work - run.waivedWork)))
            // Deleting a value is cheap, so its nodes have to be freed as fast as the script can make new ones.
            self.nodes.reclaim(work / Work.visit)
            if isDone { return true }
        } while self.mayGoOn
        return false
    }

    /// EXPIRE or RENAME copies a string and hashes it twice, where Redis does next to nothing. That is free once for each string that
    /// the entry found, which is bounded by the size of the state.
    @inline(__always)
    func waiveRewriting(_ record: Record) {
        if record.modified < self.appliedIndex { self.long.script?.waivedWork += 3 * record.valueLength }
    }

    /// Of a walk over a shard's table. Its capacity depends on this replica's past, so no script may be charged for it.
    func work(ofWalking shard: Int) -> Int {
        self.shards[shard].count * Work.visit + (self.long.script == nil ? self.shards[shard].capacity * 8 : 0)
    }

    /// Work that counts only in a script: it is small for one command, or cannot be divided.
    func chargeScript(_ work: @autoclosure () -> Int) {
        if self.long.script != nil { self.budget -= work() }
    }

    // MARK: Before version 9

    /// From the command and the state before it. O(arguments).
    private func estimatedWork(_ command: UnsafeRawBufferPointer) -> Int {
        var work = Self.callWork + command.count
        guard var reader = CommandReader(command), let id = reader.id else { return work }
        switch id {
        case .keys, .scan, .randomkey, .flushdb: work += self.keyCount(ofDatabase: self.database).all * Work.visit
        case .flushall: work += self.databaseSizes.reduce(0) { $0 + $1.keys } * Work.visit
        case _ where id.walksOverValues: while let word = reader.next() { work += self.size(of: word) }
        default: break
        }
        return work
    }

    /// What walking over the value costs that a key has, if the word is one.
    private func size(of word: UnsafeRawBufferPointer) -> Int {
        guard let record = self.lookup(word, touches: false) else { return 0 }
        guard record.form.treeCount > 0 else { return record.valueLength }
        return (self.aggregate(record).first.root?.count ?? 0) * 400
    }
}

extension CommandID {
    /// Its work grows with the values of its keys, and its answer need not.
    fileprivate var walksOverValues: Bool {
        switch self {
        case .lcs, .del, .unlink, .copy, .rename, .renamenx, .sort, .sortRO, .dump, .bitcount, .bitpos, .bitop,
            .pfcount,
            .pfmerge, .linsert, .ltrim, .lpos, .lrem, .sinter, .sintercard, .sinterstore, .sunion, .sunionstore, .sdiff,
            .sdiffstore, .zinter, .zintercard, .zinterstore, .zunion, .zunionstore, .zdiff, .zdiffstore, .zrangestore,
            .zremrangebyrank, .zremrangebyscore, .zremrangebylex, .xtrim, .geosearch, .geosearchstore, .georadius,
            .georadiusRO,
            .georadiusbymember, .georadiusbymemberRO:
            true
        default: false
        }
    }
}
