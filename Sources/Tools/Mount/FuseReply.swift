import CFuse

/// What the kernel gets to hear.
package enum FuseReply: Sendable {
    /// Nothing: requests that have no answer.
    case none
    case failure(Int32)
    case bytes([UInt8])
    /// A lock request, which needs a thread of its own: it may wait for other requests.
    case later(@Sendable (_ isInterrupted: () -> Bool) -> FuseReply)
    /// Once the kernel has taken the notice, for which it may need the answers to other requests.
    case after(FuseNotice, @Sendable () -> FuseReply)

    static let done = FuseReply.bytes([])

    static func value(_ value: some BitwiseCopyable) -> FuseReply { .bytes([UInt8](value: value)) }
}

extension [UInt8] {
    init(value: some BitwiseCopyable) { self = Swift.withUnsafeBytes(of: value) { Array($0) } }

    mutating func append(value: some BitwiseCopyable) {
        Swift.withUnsafeBytes(of: value) { self.append(contentsOf: $0) }
    }
}

/// Entries of a directory, as many as the kernel has room for.
struct DirectoryBuffer {
    private(set) var bytes: [UInt8] = []
    let room: Int

    init(room: Int) { self.room = room }

    private static func padded(_ count: Int) -> Int { (count + 7) & ~7 }

    /// Of an entry, with or without its attributes.
    static func size(name: Int, withAttributes: Bool) -> Int {
        (withAttributes ? MemoryLayout<fuse_entry_out>.size : 0) + self.padded(24 + name)
    }

    func fits(_ name: [UInt8], withAttributes: Bool) -> Bool {
        self.bytes.count + Self.size(name: name.count, withAttributes: withAttributes) <= self.room
    }

    /// - Parameters:
    ///   - next: where a reader goes on after it.
    ///   - mode: its kind counts.
    mutating func append(_ name: [UInt8], number: UInt64, mode: UInt32, next: UInt64, _ entry: fuse_entry_out? = nil) {
        if let entry { self.bytes.append(value: entry) }
        self.bytes.append(value: number)
        self.bytes.append(value: next)
        self.bytes.append(value: UInt32(name.count))
        self.bytes.append(value: mode >> 12 & 15)
        self.bytes += name
        self.bytes += [UInt8](repeating: 0, count: Self.padded(name.count) - name.count)
    }
}

/// Flags of `FUSE_INIT` beyond the first 32. Older headers lack their fields.
struct LaterFlags: OptionSet {
    var rawValue: UInt32

    /// Linux 6.6: a file that is open for direct I/O can be mapped, and its writes drop cached pages.
    static let mapsDirectFiles = LaterFlags(rawValue: 1 << 4)

    private static let arePresent: UInt32 = 1 << 30
    private static let offsetInRequest = 16
    private static let offsetInReply = 32

    func add(to reply: inout fuse_init_out) {
        guard !self.isEmpty else { return }
        reply.flags |= Self.arePresent
        withUnsafeMutableBytes(of: &reply) {
            $0.storeBytes(of: self.rawValue, toByteOffset: Self.offsetInReply, as: UInt32.self)
        }
    }
}

extension LaterFlags {
    init(of kernel: fuse_init_in) {
        self = []
        guard kernel.flags & Self.arePresent != 0, MemoryLayout<fuse_init_in>.size > Self.offsetInRequest else {
            return
        }
        self.rawValue = withUnsafeBytes(of: kernel) { $0.load(fromByteOffset: Self.offsetInRequest, as: UInt32.self) }
    }
}

extension fuse_open_out {
    /// The third field's name depends on the version of the kernel's headers.
    init(fh: UInt64, flags: UInt32) {
        self.init()
        self.fh = fh
        self.open_flags = flags
    }
}
