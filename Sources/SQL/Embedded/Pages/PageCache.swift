import Locking
import Replication
import Synchronization

/// Pages that came from the disk, of all databases of a node. Each number of a database has one frame, which has the version that was
/// wanted last. So a database that fits stays in it, and nothing has to be chosen to go; who finds another page there reads from
/// the system's cache.
package final class PageCache: Sendable {
    private struct Frame {
        var version = Hash128.zero
        var page: Page?
        var share = 0
    }

    private struct State {
        /// Made when they are first used. No arrays, whose counts of references would go to and fro between processors.
        var rows: [UnsafeMutableBufferPointer<Frame>?]
        var shares = 0
    }

    private static let row = 512
    private let capacity: Int
    private let state: Locked<State>

    package init(bytes: Int) {
        self.capacity = min(max(1, bytes / Page.size), Int(PageTable.maxCount))
        self.state = Locked(State(rows: Array(repeating: nil, count: self.capacity / Self.row + 1)))
    }

    deinit {
        self.state.quietly { state in for case let row? in state.rows { row.deinitialize().deallocate() } }
    }

    /// What all tables of one state have in common. Its pages go with the last of them.
    final class Share: Sendable {
        private let cache: PageCache
        private let number: Int
        private let origin: Int
        private let difference = Atomic<UInt32>(0)

        init(_ cache: PageCache) {
            self.cache = cache
            self.number = cache.state.quietly { state in
                state.shares += 1
                return state.shares
            }
            // By the golden ratio: however many there are, they begin far from each other.
            self.origin = self.number * 40_503 % 65_536 * cache.capacity / 65_536
        }

        deinit {
            let number = self.number
            self.cache.state.quietly { state in
                for case let row? in state.rows {
                    for at in row.indices where row[at].share == number { row[at] = Frame() }
                }
            }
        }

        private func frame(of number: UInt32) -> (quotient: Int, remainder: Int) {
            ((self.origin + Int(number)) % self.cache.capacity).quotientAndRemainder(dividingBy: PageCache.row)
        }

        func page(_ number: UInt32, as version: Hash128) -> Page? {
            let (row, at) = self.frame(of: number)
            return self.cache.state.quietly { state in
                state.rows[row].flatMap { $0[at].version == version ? $0[at].page : nil }
            }
        }

        func keep(_ page: Page, _ number: UInt32, as version: Hash128) {
            let (row, at) = self.frame(of: number)
            self.cache.state.quietly { state in
                if state.rows[row] == nil {
                    state.rows[row] = .allocate(capacity: PageCache.row)
                    state.rows[row]!.initialize(repeating: Frame())
                }
                state.rows[row]![at] = Frame(version: version, page: page, share: self.number)
            }
        }

        var differing: UInt32? {
            let number = self.difference.load(ordering: .relaxed)
            return number == 0 ? nil : number
        }

        func noteDifference(in number: UInt32) { self.difference.store(number, ordering: .relaxed) }
    }
}
