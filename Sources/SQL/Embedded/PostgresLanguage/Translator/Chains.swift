/// Finds texts that nest too deeply, before the parser sees them: `1+1+1…` is one level a term, and PostgreSQL's parser, as a
/// library, takes time that grows with the square of the levels. 100,000 of them would keep a core busy for minutes, and
/// nothing could end it. O(bytes).
enum Chains {
    /// A statement may have 1,000 operators between two commas, and 1,000 of UNION and its like in all, because SQLite
    /// takes no more. A longer chain fails with `54001`.
    private static let maxLength = 1000

    /// Of all chains on one path through nested brackets. The parser takes a fraction of a second for so many levels.
    private static let maxDepth = 10_000
    /// Words that add a level like an operator.
    private static let links: Set<String> = [
        "is", "isnull", "notnull", "in", "like", "ilike", "similar", "between", "join", "collate", "zone", "operator",
    ]

    /// What has come in one pair of brackets since the last comma.
    private struct Chain {
        var operators = 0
        var words = 0
        /// Of the deepest brackets within it.
        var inner = 0

        var depth: Int { self.operators + self.words + self.inner }
    }

    static func isTooDeep(_ text: String) -> Bool {
        let bytes = Array(text.utf8)
        // One for each open bracket, with the greatest depth of those before it in these brackets.
        var chains = [(current: Chain(), deepest: 0)]
        var combinations = 0
        var place = 0
        func skip(past quote: UInt8, escapes: Bool) {
            place += 1
            while place < bytes.count, bytes[place] != quote {
                place += escapes && bytes[place] == UInt8(ascii: "\\") ? 2 : 1
            }
        }
        func isInName(_ byte: UInt8) -> Bool {
            byte >= 128 || (97...122).contains(byte | 0x20) || "0123456789_$".utf8.contains(byte)
        }
        func skipComment() {
            var depth = 0
            repeat {
                let step =
                    bytes[place...].starts(with: "/*".utf8) ? 1 : bytes[place...].starts(with: "*/".utf8) ? -1 : 0
                depth = depth + step
                place = place + 1 + abs(step)
            } while depth > 0 && place < bytes.count
            place -= 1
        }
        func skipDollarQuotes() {
            let name = bytes[(place + 1)...].prefix { isInName($0) && $0 != UInt8(ascii: "$") }
            guard name.endIndex < bytes.count, bytes[name.endIndex] == UInt8(ascii: "$"),
                !(48...57).contains(name.first ?? 0)
            else { return }
            let tag = bytes[place...name.endIndex]
            place =
                (tag.endIndex..<bytes.count).first { bytes[$0...].starts(with: tag) }.map { $0 + tag.count - 1 }
                ?? bytes.count
        }
        while place < bytes.count {
            let byte = bytes[place]
            let next = place + 1 < bytes.count ? bytes[place + 1] : 0
            switch byte {
            case UInt8(ascii: "'"):
                let before = place > 0 ? bytes[place - 1] | 0x20 : 0
                let isAlone = place < 2 || !isInName(bytes[place - 2])
                skip(past: byte, escapes: before == UInt8(ascii: "e") && isAlone)
            case UInt8(ascii: "\""): skip(past: byte, escapes: false)
            case UInt8(ascii: "-") where next == byte:
                while place < bytes.count, bytes[place] != 10, bytes[place] != 13 { place += 1 }
            case UInt8(ascii: "/") where next == UInt8(ascii: "*"): skipComment()
            case UInt8(ascii: "$") where place == 0 || !isInName(bytes[place - 1]): skipDollarQuotes()
            case UInt8(ascii: "("), UInt8(ascii: "["): chains.append((Chain(), 0))
            case UInt8(ascii: ")"), UInt8(ascii: "]"):
                guard chains.count > 1, let (last, deepest) = chains.popLast() else { break }
                chains[chains.count - 1].current.inner = max(
                    chains[chains.count - 1].current.inner, last.depth, deepest)
            case UInt8(ascii: ","), UInt8(ascii: ";"):
                let (last, deepest) = chains[chains.count - 1]
                chains[chains.count - 1] = (Chain(), max(deepest, last.depth))
            case _ where "+-*/<>=~!@#%^&|:?`".utf8.contains(byte): chains[chains.count - 1].current.operators += 1
            case _ where byte | 0x20 >= 97 && byte | 0x20 <= 122:
                let start = place
                while place < bytes.count, bytes[place] | 0x20 >= 97, bytes[place] | 0x20 <= 122 { place += 1 }
                if (2...9).contains(place - start) {
                    let word = String(decoding: bytes[start..<place].map { $0 | 0x20 }, as: UTF8.self)
                    if ["union", "except", "intersect"].contains(word) { combinations += 1 }
                    if self.links.contains(word) { chains[chains.count - 1].current.words += 1 }
                }
                place -= 1
            default: break
            }
            let chain = chains[chains.count - 1].current
            if max(chain.operators, combinations) > self.maxLength || chain.depth > self.maxDepth { return true }
            place += 1
        }
        return false
    }
}
