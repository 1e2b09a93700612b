import Formats
package import Replication

/// The state of a `database` space. Only effects are replicated: SQL runs where the client is, in the lane.
package final class DatabaseMachine: StateMachine {
    package private(set) var state = DatabaseState()
    private var checkpoint: Checkpoint?
    private let views: DatabaseViews
    /// Runs SQL at this node.
    private var observer: DatabaseViews.Observer?

    private struct Checkpoint {
        var state: DatabaseState
        var position = Position.header
    }

    private enum Position {
        case header
        case part(Int, offset: Int)
        case page(UInt32)
    }

    package init(_ views: DatabaseViews) { self.views = views }

    package func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        self.state.apply(command, version: call.version).encode(to: &call.reply)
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

    package var usedMemory: Int { Int(self.state.pages.count) * Page.size }

    // MARK: Checkpoints

    private enum BlockKind: UInt8 {
        case header, part, pages
    }

    package func beginCheckpoint() { self.checkpoint = Checkpoint(state: self.state) }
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
            return self.hand(over: block, .part(0, offset: 0))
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

    private func pages(from first: UInt32, _ maxBytes: Int) -> CheckpointBlock {
        let pages = self.checkpoint!.state.pages
        let count = pages.count
        guard first <= count else { return self.hand(over: [], nil) }
        let last = min(count, first + UInt32(max(1, (maxBytes - 5) / Page.size)) - 1)
        var block: [UInt8] = []
        block.reserveCapacity(5 + Int(last - first + 1) * Page.size)
        block.append(BlockKind.pages.rawValue)
        block.append(littleEndian: first)
        for number in first...last {
            if let page = pages[number] {
                block.append(contentsOf: page.buffer)
            } else {
                block.append(contentsOf: repeatElement(0, count: Page.size))
            }
        }
        return self.hand(over: block, last < count ? .page(last + 1) : nil)
    }

    /// - Parameter next: nil: that was all.
    private func hand(over block: [UInt8], _ next: Position?) -> CheckpointBlock {
        if let next { self.checkpoint!.position = next } else { self.checkpoint = nil }
        return CheckpointBlock(block, isLast: next == nil)
    }

    package func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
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
        case .pages:
            var number = try reader.read(UInt32.self)
            while reader.remaining > 0 {
                guard number > 0, number <= PageTable.maxCount else { throw MalformedBytes("page \(number)") }
                self.state.pages[number] = Page(bytes: try reader.take(Page.size).baseAddress!)
                number += 1
            }
        case nil:
            throw MalformedBytes("a block of a database's checkpoint")
        }
    }
}
