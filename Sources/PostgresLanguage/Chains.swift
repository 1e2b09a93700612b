/// Finds texts that nest too deeply, before the parser sees them: `1+1+1…` is one level a term, and PostgreSQL's parser, as a
/// library, takes time that grows with the square of the levels. 100,000 of them would keep a core busy for minutes, and
/// nothing could end it. O(bytes).
enum Chains {
    /// SQLite takes a thousand.
    static let maxLength = 1000

    /// The most operators between two commas of the same brackets; or all of UNION and its like, where they are more.
    static func longest(in text: String) -> Int {
        let bytes = Array(text.utf8)
        // One count for each open bracket.
        var counts = [0]
        var combinations = 0
        var longest = 0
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
                (depth, place) = (depth + step, place + 1 + abs(step))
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
            case UInt8(ascii: "("), UInt8(ascii: "["): counts.append(0)
            case UInt8(ascii: ")"), UInt8(ascii: "]"): if counts.count > 1 { counts.removeLast() }
            case UInt8(ascii: ","), UInt8(ascii: ";"): counts[counts.count - 1] = 0
            case _ where "+-*/<>=~!@#%^&|:".utf8.contains(byte):
                counts[counts.count - 1] += 1
                longest = max(longest, counts[counts.count - 1])
            case _ where byte | 0x20 >= 97 && byte | 0x20 <= 122:
                let start = place
                while place < bytes.count, bytes[place] | 0x20 >= 97, bytes[place] | 0x20 <= 122 { place += 1 }
                if (5...9).contains(place - start) {
                    let word = String(decoding: bytes[start..<place].map { $0 | 0x20 }, as: UTF8.self)
                    if ["union", "except", "intersect"].contains(word) { combinations += 1 }
                }
                continue
            default: break
            }
            place += 1
        }
        return max(longest, combinations)
    }
}
