extension CommandSpec {
    /// Every argument that the command may take for a key, counted from 0 without the name. In doubt it names too many.
    func keyPlaces(_ count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> [Int] {
        var places: [Int] = []
        if self.keys.first > 0 {
            let last = self.keys.last < 0 ? count + self.keys.last : self.keys.last - 1
            places += stride(from: self.keys.first - 1, through: min(last, count - 1), by: self.keys.step)
        }
        if self.keyCount > 0, self.keyCount <= count, let keys = integer(argument(self.keyCount - 1)), keys > 0 {
            places += self.keyCount..<self.keyCount + Int(min(keys, Int64(count - self.keyCount)))
        }
        switch self.id {
        case .sort, .georadius, .georadiusbymember:
            places += (2..<max(2, count)).filter {
                spells(argument($0 - 1), "store") || spells(argument($0 - 1), "storedist")
            }
        case .xread, .xreadgroup:
            if let at = Self.place(ofStreamOption: "streams", count, argument) {
                places += at + 1..<at + 1 + (count - at) / 2
            }
        default: break
        }
        return places
    }

    /// Among the arguments of XREAD or XREADGROUP. A group, a consumer or a key may have an option's name.
    static func place(
        ofStreamOption name: StaticString, _ count: Int, _ argument: (Int) -> UnsafeRawBufferPointer
    ) -> Int? {
        var at = 0
        while at < count {
            let word = argument(at)
            if spells(word, name) { return at }
            if spells(word, "streams") { break }
            at += spells(word, "group") ? 3 : spells(word, "count") || spells(word, "block") ? 2 : 1
        }
        return nil
    }

    /// The place of a BY or GET of SORT that makes keys out of the elements.
    func keyPattern(_ count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Int? {
        guard self.id == .sort || self.id == .sortRO else { return nil }
        return (2..<max(2, count)).first { place in
            (spells(argument(place - 1), "by") || spells(argument(place - 1), "get"))
                && argument(place).contains(UInt8(ascii: "*"))
        }
    }

    /// Its only key is its first argument.
    var hasOneKey: Bool {
        self.keys == (1, 1, 1) && self.keyCount == 0 && self.id != .sort && self.id != .sortRO && self.id != .georadius
            && self.id != .georadiusbymember
    }
}
