/// How far the thread's stack may grow from the place where this is made. The size of a frame is the compiler's choice, so
/// counting levels does not bound it.
struct StackAllowance {
    private let start = Self.position()
    private let bytes: Int

    init(bytes: Int) { self.bytes = bytes }

    var isExceeded: Bool { abs(Self.position() - self.start) > self.bytes }

    @inline(never)
    private static func position() -> Int {
        var marker: UInt8 = 0
        return withUnsafeMutablePointer(to: &marker) { Int(bitPattern: $0) }
    }
}
