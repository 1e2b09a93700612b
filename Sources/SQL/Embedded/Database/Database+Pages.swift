import Pages

extension Database {
    /// Milliseconds that statements wait for a page which is bad on the disk: since the first of them, and each at least. One that
    /// writes holds up all others meanwhile.
    private static let patienceForRepair = (all: 10_000, each: 500)

    /// One that is bad is fetched from a peer meanwhile, and written where it lay.
    /// - Throws: `undone` where the state was replaced in the end, and that version of the page is no more.
    func page(_ number: UInt32, of pages: PageTable, isCancelled: () -> Bool) throws(DatabaseError) -> Page {
        var deadline: Deadline?
        var isWaitedFor = true
        while true {
            do { return try pages.page(number) } catch .differs { throw .damaged } catch {}
            guard isWaitedFor else { throw .undone }
            guard !isCancelled() else { throw .cancelled }
            deadline =
                deadline
                ?? self.monitor.locked {
                    let now = self.monitor.now
                    self.damagedSince = self.damagedSince ?? now
                    return max(
                        self.damagedSince!.advanced(milliseconds: Self.patienceForRepair.all),
                        now.advanced(milliseconds: Self.patienceForRepair.each))
                }
            guard self.monitor.now < deadline! else { throw .unreadable }
            self.monitor.locked {
                self.monitor.wait(for: Monitor.Condition(), until: self.monitor.now.advanced(milliseconds: 10))
            }
            isWaitedFor = try self.current().state.pages.isDamaged
        }
    }
}
