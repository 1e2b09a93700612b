/// What a script's calls count against the work that ends it: the same on every replica, wherever a command has paused. So it
/// is told from the command and the state before it, not from the budget of a turn.
extension CacheMachine {
    /// About what a call costs whose command does next to nothing.
    static let callWork = 4000

    /// In nanoseconds, about. What a command answers is counted apart. O(arguments).
    func scriptWork(_ command: UnsafeRawBufferPointer) -> Int {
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
