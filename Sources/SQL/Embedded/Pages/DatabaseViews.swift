import Synchronization

/// How the state of a database gets from its machine to those who run SQL at the same node: by reference, as copying it
/// costs nothing. Who wants it registers, and names its number in a read of the group; from then on it also gets the state
/// after each command, as long as that machine is the group's.
package final class DatabaseViews: Sendable {
    /// `isFirst`: of this machine. The one before it may have shown commits that a crash has cut off since.
    package typealias Observer = @Sendable (DatabaseState, _ isFirst: Bool) -> Void

    private struct State {
        var last: UInt64 = 0
        var observers: [UInt64: Observer] = [:]
    }

    private let state = Mutex(State())

    package init() {}

    /// A query to read the group with, which nobody else has.
    package func newQuery() -> [UInt8] {
        self.state.withLock { state in
            state.last += 1
            return withUnsafeBytes(of: state.last.littleEndian) { Array($0) }
        }
    }

    /// - Parameter observer: nil: no longer.
    package func observe(_ query: [UInt8], _ observer: Observer?) {
        guard let number = query.withUnsafeBytes(Self.number) else { return }
        self.state.withLock { $0.observers[number] = observer }
    }

    func observer(_ query: UnsafeRawBufferPointer) -> Observer? {
        guard let number = Self.number(query) else { return nil }
        return self.state.withLock { $0.observers[number] }
    }

    private static func number(_ query: UnsafeRawBufferPointer) -> UInt64? {
        query.count == 8 ? UInt64(littleEndian: query.loadUnaligned(as: UInt64.self)) : nil
    }
}
