import CKintsugi
import Glibc
import Locking

/// Memory for pages, of all databases of a process. The system's allocator grows by one page at a time, with a call and a fault for
/// each: that was half of the time that a large database took to start.
enum PagePool {
    /// One huge page, at an address that is a multiple of its size. Its first page has its `Head`.
    private static let chunkBytes = 2 << 20
    private static let pagesInChunk = Self.chunkBytes / Page.size - 1

    private struct Head {
        var used = 0
        /// Pages that were ever handed out.
        var touched = 0
        /// Those that came back: each begins with the address of the next.
        var free: UnsafeMutableRawPointer?
    }

    /// Chunks' heads and free pages are touched under its lock alone.
    private struct State {
        /// Chunks that are not full.
        var open: [UnsafeMutablePointer<Head>] = []
        var chunks = 0
    }

    private static let state = Locked(State())

    /// O(1).
    static func take() -> UnsafeMutableRawPointer {
        let address = Self.state.quietly { state in
            if state.open.isEmpty {
                // A small database is not to take 2 MiB.
                state.open.append(Self.map(isHuge: state.chunks > 0))
                state.chunks += 1
            }
            let head = state.open.last!
            head.pointee.used += 1
            if head.pointee.used == Self.pagesInChunk { state.open.removeLast() }
            guard let page = head.pointee.free else {
                head.pointee.touched += 1
                return Int(bitPattern: head) + head.pointee.touched * Page.size
            }
            head.pointee.free = page.load(as: UnsafeMutableRawPointer?.self)
            return Int(bitPattern: page)
        }
        return UnsafeMutableRawPointer(bitPattern: address)!
    }

    /// O(1); O(chunks) where that leaves its chunk empty, which goes back to the system unless it is the last with room.
    static func give(_ page: UnsafeMutableRawPointer) {
        let address = Int(bitPattern: page)
        Self.state.quietly { state in
            let page = UnsafeMutableRawPointer(bitPattern: address)!
            let head = UnsafeMutablePointer<Head>(bitPattern: address & ~(Self.chunkBytes - 1))!
            if head.pointee.used == Self.pagesInChunk { state.open.append(head) }
            page.storeBytes(of: head.pointee.free, as: UnsafeMutableRawPointer?.self)
            head.pointee.free = page
            head.pointee.used -= 1
            guard head.pointee.used == 0, state.open.count > 1 else { return }
            state.open.remove(at: state.open.lastIndex(of: head)!)
            state.chunks -= 1
            munmap(head, Self.chunkBytes)
        }
    }

    private static func map(isHuge: Bool) -> UnsafeMutablePointer<Head> {
        guard let start = kintsugi_map_aligned(Self.chunkBytes) else { fatalError("no memory for a database's pages") }
        kintsugi_advise_huge(start, Self.chunkBytes, isHuge)
        return start.initializeMemory(as: Head.self, repeating: Head(), count: 1)
    }
}
