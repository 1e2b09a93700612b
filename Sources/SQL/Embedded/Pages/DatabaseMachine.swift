import Formats
package import PageStore
package import Replication

/// The state of a `database` space. Only effects are replicated: SQL runs where the client is, in the lane.
package final class DatabaseMachine: PagedState {
    package private(set) var state: DatabaseState
    package private(set) var grownBytes = 0
    private var checkpoint: Checkpoint?
    /// What has been read so far from the blocks of a checkpoint.
    private var restoredReservation: [UInt8] = []
    private let views: DatabaseViews
    /// Runs SQL at this node.
    private var observer: DatabaseViews.Observer?

    private struct Checkpoint {
        var state: DatabaseState
        var position = Position.header
        /// Pages that were handed over.
        var written = 0
    }

    private enum Position {
        case header
        case reservation(ArraySlice<UInt8>)
        case part(Int, offset: Int)
        case page(UInt32)
    }

    package init(_ views: DatabaseViews, cache: PageCache) {
        self.views = views
        self.state = DatabaseState(cache: cache)
    }

    package func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        let before = self.state.pages.changedBytes
        self.state.apply(command, version: call.version, index: call.index).encode(to: &call.reply)
        self.grownBytes += self.state.pages.changedBytes - before
        self.observer?(self.state, false)
        return .done
    }

    /// A query is an observer's number (`DatabaseViews`). When it has its answer it has a state with all in it that was
    /// committed before it asked.
    package func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        if let observer = self.views.observer(query) {
            observer(self.state, self.observer == nil)
            self.observer = observer
        }
        return .done
    }

    /// Without the cache, which has a limit of its own.
    package var usedMemory: Int { self.state.pages.changedBytes + (self.stored?.usedMemory ?? 0) }
    package var size: Int { Int(self.state.pages.count) * Page.size }

    // MARK: Pages on the disk

    package var stored: StoredPages? { self.state.pages.stored }

    package func rest(on pages: StoredPages) {
        self.state.pages.rest(on: pages)
        self.observer?(self.state, false)
    }

    package var checkpointBytes: Int {
        self.state.pages.changedPages * Page.size + Int(self.state.pages.count) * PageName.bytes
    }

    package func nextPages(maxBytes: Int) -> PageStretch? {
        guard let checkpoint, checkpoint.state.isPaged, checkpoint.written < checkpoint.state.pages.count else {
            return nil
        }
        let pages = checkpoint.state.pages
        let stretch = PageStretch(of: pages, from: checkpoint.written, count: Int(pages.count), maxBytes: maxBytes)
        self.checkpoint!.written = stretch.positions.upperBound
        return stretch
    }

    // MARK: Checkpoints

    private enum BlockKind: UInt8 {
        case header, part
        /// All of them, before the state `isPaged`; and from then on the first, which is always in memory.
        case pages, firstPage
        case reservation
    }

    package func beginCheckpoint() { (self.checkpoint, self.grownBytes) = (Checkpoint(state: self.state), 0) }
    package func cancelCheckpoint() { self.checkpoint = nil }

    package func nextBlock(maxBytes: Int) -> CheckpointBlock {
        guard let checkpoint = self.checkpoint else { return CheckpointBlock([], isLast: true) }
        let state = checkpoint.state
        var block: [UInt8] = []
        switch checkpoint.position {
        case .header:
            block.append(BlockKind.header.rawValue)
            block.append(littleEndian: state.version)
            state.lane.encode(to: &block)
            block.append(littleEndian: state.partsID)
            state.locks.encode(to: &block)
            if state.stamp != 0 { block.append(littleEndian: state.stamp) }
            return self.hand(over: block, Self.position(of: state.reservation.bytes[...]))
        case .reservation(let rest):
            let count = max(1, maxBytes - 1)
            block.append(BlockKind.reservation.rawValue)
            return self.hand(over: block + rest.prefix(count), Self.position(of: rest.dropFirst(count)))
        case .part(let index, let offset):
            guard index < state.parts.count else { return self.pages(from: 1, maxBytes) }
            let part = state.parts[index]
            let end = min(part.count, offset + max(1, maxBytes - 2))
            block.append(BlockKind.part.rawValue)
            block.append(offset == 0 ? 1 : 0)
            block += part[offset..<end]
            return self.hand(over: block, end < part.count ? .part(index, offset: end) : .part(index + 1, offset: 0))
        case .page(let first): return self.pages(from: first, maxBytes)
        }
    }

    private static func position(of reservation: ArraySlice<UInt8>) -> Position {
        reservation.isEmpty ? .part(0, offset: 0) : .reservation(reservation)
    }

    private func pages(from first: UInt32, _ maxBytes: Int) -> CheckpointBlock {
        let pages = self.checkpoint!.state.pages
        guard !self.checkpoint!.state.isPaged else {
            return self.hand(over: [BlockKind.firstPage.rawValue] + (pages.first.map { Array($0.buffer) } ?? []), nil)
        }
        let count = pages.count
        guard first <= count else { return self.hand(over: [], nil) }
        let last = min(count, first + UInt32(max(1, (maxBytes - 5) / Page.size)) - 1)
        var block: [UInt8] = []
        block.reserveCapacity(5 + Int(last - first + 1) * Page.size)
        block.append(BlockKind.pages.rawValue)
        block.append(littleEndian: first)
        for number in first...last { block += pages.pageInMemory(number)!.buffer }
        return self.hand(over: block, last < count ? .page(last + 1) : nil)
    }

    /// - Parameter next: nil: that was all.
    private func hand(over block: [UInt8], _ next: Position?) -> CheckpointBlock {
        if let next { self.checkpoint!.position = next } else { self.checkpoint = nil }
        return CheckpointBlock(block, isLast: next == nil)
    }

    package func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        if isLast, self.state.isPaged, Int(self.state.pages.count) != self.stored?.count ?? 0 {
            throw MalformedBytes("a database's checkpoint does not name its pages")
        }
        if isLast {
            self.state.reservation = try self.restoredReservation.withUnsafeBytes { try Reservation($0) }
            self.restoredReservation = []
        }
        guard block.count > 0 else { return }
        var reader = ByteReader(block)
        switch BlockKind(rawValue: try reader.read(UInt8.self)) {
        case .header:
            self.state.version = try reader.read(UInt64.self)
            self.state.lane = try Lane(&reader)
            self.state.partsID = try reader.read(UInt64.self)
            // Checkpoints of earlier versions end here.
            if reader.remaining > 0 { self.state.locks = try AdvisoryLocks(&reader) }
            if reader.remaining > 0 { self.state.stamp = try reader.read(UInt64.self) }
        case .part:
            if try reader.read(UInt8.self) == 1 || self.state.parts.isEmpty { self.state.parts.append([]) }
            self.state.parts[self.state.parts.count - 1] += try reader.take(reader.remaining)
        case .reservation:
            self.restoredReservation += try reader.take(reader.remaining)
        case .pages:
            var number = try reader.read(UInt32.self)
            while reader.remaining > 0 {
                guard number > 0, number <= PageTable.maxCount else { throw MalformedBytes("page \(number)") }
                self.state.pages.set(number, to: Page(bytes: try reader.take(Page.size).baseAddress))
                number += 1
            }
        case .firstPage:
            self.state.isPaged = true
            if reader.remaining > 0 { self.state.pages.set(1, to: Page(bytes: try reader.take(Page.size).baseAddress)) }
        case nil:
            throw MalformedBytes("a block of a database's checkpoint")
        }
    }
}
