import PageStore

/// One page of a database. Who made it may write to it until it is part of a table that others see; from then on it never
/// changes, so any thread may read it for as long as it has it.
package final class Page: @unchecked Sendable {
    // @unchecked: written only by its maker, before it is shared.
    package static let size = PageName.pageBytes
    package static let zeros = Page()
    package let bytes = PagePool.take()

    /// - Parameter source: `size` bytes; nil: its maker writes all of it.
    package init(bytes source: UnsafeRawPointer?) {
        if let source { self.bytes.copyMemory(from: source, byteCount: Self.size) }
    }

    /// All zeros.
    package init() { self.bytes.initializeMemory(as: UInt8.self, repeating: 0, count: Self.size) }

    deinit { PagePool.give(self.bytes) }

    package var buffer: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: self.bytes, count: Self.size) }
}
