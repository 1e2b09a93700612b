import Cache

/// The words of one request: ranges of the input.
struct RedisArguments {
    let bytes: UnsafeRawBufferPointer
    let ranges: [Range<Int>]

    var count: Int { self.ranges.count }

    /// From the first argument to the last, as they came.
    var all: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: self.bytes[self.ranges[0].lowerBound..<self.ranges[self.count - 1].upperBound])
    }

    subscript(index: Int) -> UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: self.bytes[self.ranges[index]]) }

    func text(_ index: Int) -> String { String(decoding: self[index], as: UTF8.self) }

    /// Canonical form, without the name.
    func encode(_ id: CommandID, database: Int, into out: inout [UInt8]) {
        CommandCoding.begin(id, database: database, argumentCount: self.count - 1, into: &out)
        for at in 1..<max(1, self.count) { CommandCoding.append(self[at], into: &out) }
    }

    func isWord(_ index: Int, _ word: StaticString) -> Bool { spells(self[index], word) }

    /// The bytes up to the first zero byte, where Redis takes a word to end.
    func word(_ index: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: self[index].prefix { $0 != 0 })
    }
}
