import CKintsugi
import Replication

extension CommandTable {
    static let sorting: [CommandSpec] = [
        CommandSpec(.sort, "sort", -2, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.sortRO, "sort_ro", -2, .read, keys: (1, 1, 1)),
    ]
}

/// SORT. Texts and corner cases as in Redis 7.0.15. Without STORE its client's node asks it as SORT_RO: no log, no replicas.
extension CacheMachine {
    private struct SortOptions {
        var by: UnsafeRawBufferPointer?
        var gets: [UnsafeRawBufferPointer] = []
        var limit: (offset: Int64, count: Int64)?
        var isReversed = false
        var isText = false
        var target: UnsafeRawBufferPointer?

        func range(among count: Int) -> Range<Int> {
            guard let limit else { return 0..<count }
            let start = min(max(0, limit.offset), Int64(count))
            let end = limit.count < 0 ? Int64(count) : min(Int64(count), start &+ limit.count)
            return Int(start)..<Int(max(start, end))
        }
    }

    private func sortOptions(isReadOnly: Bool) throws(CommandError) -> SortOptions {
        var options = SortOptions()
        var at = 1
        while at < self.arguments.count {
            let left = self.arguments.count - at - 1
            if self.isWord(at: at, "asc") {
                options.isReversed = false
            } else if self.isWord(at: at, "desc") {
                options.isReversed = true
            } else if self.isWord(at: at, "alpha") {
                options.isText = true
            } else if self.isWord(at: at, "limit"), left >= 2 {
                let (offset, count) = (try self.number(at: at + 1), try self.number(at: at + 2))
                // In earlier entries the end of the range can overflow, which leaves it empty.
                options.limit = (offset, self.isBeforeVersion9 ? count : min(count, Int64.max / 2))
                at += 2
            } else if !isReadOnly, self.isWord(at: at, "store"), left >= 1 {
                options.target = self.arguments[at + 1]
                at += 1
            } else if self.isWord(at: at, "by"), left >= 1 {
                options.by = self.arguments[at + 1]
                at += 1
            } else if self.isWord(at: at, "get"), left >= 1 {
                options.gets.append(self.arguments[at + 1])
                at += 1
            } else {
                throw .syntax
            }
            at += 1
        }
        return options
    }

    /// What a pattern names for an element: `*` stands for it, `->` before a hash's field; `#` is the element itself.
    private func value(_ pattern: UnsafeRawBufferPointer, of element: [UInt8]) -> [UInt8]? {
        if pattern.elementsEqual([UInt8(ascii: "#")]) { return element }
        guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { return nil }
        var end = pattern.count
        var field: UnsafeRawBufferPointer?
        var arrow = star + 1
        while arrow + 2 < pattern.count,
            !(pattern[arrow] == UInt8(ascii: "-") && pattern[arrow + 1] == UInt8(ascii: ">"))
        {
            arrow += 1
        }
        if arrow + 2 < pattern.count {
            field = UnsafeRawBufferPointer(rebasing: pattern[(arrow + 2)...])
            end = arrow
        }
        let key = Array(pattern[..<star]) + element + Array(pattern[(star + 1)..<end])
        return key.withUnsafeBytes { key in
            guard let record = self.lookup(key) else { return nil }
            guard let field else { return record.form.type == .string ? Array(record.value) : nil }
            guard record.form.type == .hash else { return nil }
            return self.value(of: field, in: self.aggregate(record)).map { Array($0) }
        }
    }

    /// For each element, what each of the patterns names. They may name one long value any number of times.
    private func values(_ patterns: [UnsafeRawBufferPointer], of elements: [[UInt8]]) throws(CommandError) -> [[UInt8]?]
    {
        var values: [[UInt8]?] = []
        var bytes = 0
        defer { self.chargeScript(bytes) }
        for element in elements {
            for pattern in patterns {
                let value = self.value(pattern, of: element)
                bytes += 8 + (value?.count ?? 0)
                guard !self.exceedsReplyLimit(bytes) else {
                    throw self.exceed(CommandError("ERR the values that BY or GET name would have more than 64 MiB"))
                }
                values.append(value)
            }
        }
        return values
    }

    private func elements(_ range: Range<Int>, of value: Aggregate) -> [[UInt8]] {
        var elements: [[UInt8]] = []
        self.budget -= range.count * Work.key
        value.first.walk(range) { element, _ in
            switch value.form.type {
            case .list: elements.append(Array(element.value))
            case .set: self.withMember(of: element, in: value.form) { elements.append(Array($0)) }
            default: elements.append(Array(self.member(of: element)))
            }
            return true
        }
        self.chargeScript(elements.reduce(0) { $0 + $1.count })
        return elements
    }

    func sort(isReadOnly: Bool, _ reply: inout ReplyBuffer) throws(CommandError) {
        var options = try self.sortOptions(isReadOnly: isReadOnly)
        let record = self.lookup(self.arguments[0])
        let type = record?.form.type ?? .list
        guard [.list, .set, .sortedSet].contains(type) else { throw .wrongType }
        // A name without a star is the same for all: they stay as they are.
        var isUnsorted = options.by.map { !$0.contains(UInt8(ascii: "*")) } ?? false
        if isUnsorted, type == .set, options.target != nil || !self.isReading {
            // A set's order is nobody's business, and a result that is kept has one all the same.
            isUnsorted = false
            options.isText = true
            options.by = nil
        }
        var elements: [[UInt8]] = []
        if let record {
            let value = self.aggregate(record)
            let wanted = options.range(among: value.count)
            if !isUnsorted {
                elements = self.elements(0..<value.count, of: value)
                try self.sort(&elements, options)
                elements = Array(elements[wanted])
            } else if type != .set, options.isReversed {
                elements = self.elements(
                    (value.count - wanted.upperBound)..<(value.count - wanted.lowerBound), of: value
                ).reversed()
            } else {
                elements = self.elements(wanted, of: value)
            }
        }
        let results: [[UInt8]?] = options.gets.isEmpty ? elements : try self.values(options.gets, of: elements)
        guard let target = options.target else {
            reply.array(results.count)
            for result in results { if let result { reply.bulk(result) } else { reply.null() } }
            return
        }
        var list = Aggregate(.list)
        for result in results { (result ?? []).withUnsafeBytes { list.first.append(.empty, $0, self.nodes) } }
        self.chargeScript(results.reduce(0) { $0 + Work.key + ($1?.count ?? 0) })
        // Whatever was there goes.
        self.store(list, at: target)
        reply.integer(Int64(results.count))
    }

    private func sort(_ elements: inout [[UInt8]], _ options: SortOptions) throws(CommandError) {
        struct Entry {
            var element: [UInt8]
            var weight: [UInt8]?
            var score = 0.0
        }
        var entries: [Entry] = []
        var weights: [[UInt8]?] = elements
        if let by = options.by { weights = try self.values([by], of: elements) }
        for (element, weight) in zip(elements, weights) {
            var entry = Entry(element: element, weight: weight)
            if !options.isText, let weight = entry.weight {
                guard let score = weight.withUnsafeBytes({ Score.parse($0, isLenient: true) }), !score.isNaN else {
                    throw CommandError("ERR One or more scores can't be converted into double")
                }
                entry.score = score
            }
            entries.append(entry)
        }
        func compare(_ a: [UInt8], _ b: [UInt8]) -> Int {
            a == b ? 0 : a.lexicographicallyPrecedes(b) ? -1 : 1
        }
        func order(_ a: Entry, _ b: Entry) -> Int {
            if !options.isText {
                return a.score != b.score ? (a.score < b.score ? -1 : 1) : compare(a.element, b.element)
            }
            switch (a.weight, b.weight) {
            case (let one?, let other?): return compare(one, other)
            case (nil, nil): return 0
            case (nil, _): return -1
            case (_, nil): return 1
            }
        }
        entries.sort { options.isReversed ? order($0, $1) > 0 : order($0, $1) < 0 }
        elements = entries.map(\.element)
    }
}
