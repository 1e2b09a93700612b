/// Why a command did nothing: what its client is told.
struct CommandError: Error {
    let text: [UInt8]

    init(_ text: [UInt8]) { self.text = text }
    init(_ text: StaticString) { self.text = text.withUTF8Buffer { Array($0) } }
    init(_ text: String) { self.text = Array(text.utf8) }

    static let wrongType = CommandError("WRONGTYPE Operation against a key holding the wrong kind of value")
    static let syntax = CommandError(Text.syntax)
    static let notInteger = CommandError(Text.notInteger)
    static let notFloat = CommandError("ERR value is not a valid float")
    static let noSuchKey = CommandError(Text.noSuchKey)
    static let outOfRange = CommandError("ERR value is out of range")
    static let indexOutOfRange = CommandError("ERR index out of range")
    static let outOfMemory = CommandError("OOM command not allowed when used memory > 'maxmemory'.")
    static let mustBePositive = CommandError("ERR value is out of range, must be positive")
}

/// Words of the command under way. A position counts from the first one after the name.
extension CacheMachine {
    func number(at position: Int) throws(CommandError) -> Int64 {
        guard let value = integer(self.arguments[position]) else { throw .notInteger }
        return value
    }

    /// `text`: what to say of anything else.
    func number(at position: Int, from lowest: Int64, _ text: StaticString) throws(CommandError) -> Int64 {
        guard let value = integer(self.arguments[position]), value >= lowest else { throw CommandError(text) }
        return value
    }

    /// A number of elements.
    func count(at position: Int) throws(CommandError) -> Int {
        guard let value = integer(self.arguments[position]), value >= 0 else { throw .mustBePositive }
        return Int(value)
    }

    /// A number of elements to choose by chance: a negative one lets them come more than once.
    func choice(at position: Int, isDoubled: Bool = false) throws(CommandError) -> Int {
        let value = try self.number(at: position)
        guard value > Int64.min else {
            throw CommandError(
                "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
        }
        guard !isDoubled || abs(value) <= Int64.max / 2 else { throw .outOfRange }
        return Int(value)
    }

    /// What two indexes mean for `count` elements, where negative ones count from the end; empty where nothing is between
    /// them.
    func range(_ start: Int64, _ end: Int64, of count: Int) -> Range<Int> {
        let first = max(0, start < 0 ? start + Int64(count) : start)
        let last = min(Int64(count) - 1, end < 0 ? end + Int64(count) : end)
        return first <= last ? Int(first)..<Int(last) + 1 : 0..<0
    }

    func isWord(at position: Int, _ word: StaticString) -> Bool {
        position < self.arguments.count && spells(self.arguments[position], word)
    }
}
