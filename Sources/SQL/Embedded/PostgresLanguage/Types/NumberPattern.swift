/// Patterns of `to_char` for numbers: `FM999,990.00`. What stands where follows PostgreSQL digit by digit.
package struct NumberPattern {
    private enum Part: Equatable {
        case digit(isZero: Bool)
        case point
        case group
        case currency, minus, plus, sign
        case ordinal(isUpper: Bool)
        case roman(isUpper: Bool)
        /// One that is told by a flag.
        case mark
        case text(Character)
    }

    private enum SignPlace { case none, before, behind }

    private var parts: [Part] = []
    private var whole = 0
    private var fraction = 0
    private var hasPoint = false
    /// The place of the first `0`, and where the last one is.
    private var firstZero: Int?
    private var lastZero = 0
    private var isFilled = true
    private var sign = SignPlace.none
    private var digitsBeforeSign = 0
    private var hasMinus = false
    private var hasPlus = false
    private var hasBrackets = false
    private var isRoman = false
    private var isScientific = false

    private static let names = ["EEEE", "FM", "MI", "PL", "PR", "RN", "SG", "TH", "S", "L", "G", "D", "V", "B"]

    package init(_ text: String) throws(LanguageError) {
        var rest = text.unicodeScalars.map { Character($0) }[...]
        while let first = rest.first {
            if first == "\"" {
                rest.removeFirst()
                while let character = rest.popFirst(), character != "\"" {
                    self.parts.append(.text(character == "\\" ? rest.popFirst() ?? character : character))
                }
                continue
            }
            if first == "\\", rest.dropFirst().first == "\"" {
                self.parts.append(.text("\""))
                rest = rest.dropFirst(2)
                continue
            }
            let name = Self.names.first { String(rest.prefix($0.count)).uppercased() == $0 }
            rest = rest.dropFirst(name?.count ?? 1)
            try self.add(name ?? String(first), isUpper: first.isUppercase, first)
        }
        guard !self.isScientific || !self.isRoman && !self.hasBrackets && self.sign == .none else {
            throw LanguageError("42601", "\"EEEE\" is incompatible with other formats")
        }
    }

    private mutating func add(_ name: String, isUpper: Bool, _ first: Character) throws(LanguageError) {
        switch name {
        case "9", "0":
            if name == "0" {
                if self.firstZero == nil, !self.hasPoint { self.firstZero = self.whole }
                self.lastZero = self.whole + self.fraction + 1
            }
            if self.hasPoint { self.fraction += 1 } else { self.whole += 1 }
            self.parts.append(.digit(isZero: name == "0"))
        case ".", "D":
            guard !self.hasPoint else { throw LanguageError("42601", "multiple decimal points") }
            self.hasPoint = true
            self.parts.append(.point)
        case ",", "G": self.parts.append(.group)
        case "FM": self.isFilled = false
        case "S":
            guard self.sign == .none else { throw LanguageError("42601", "cannot use \"S\" twice") }
            self.sign = self.hasPoint ? .behind : .before
            self.digitsBeforeSign = self.whole
            self.parts.append(.mark)
        case "MI":
            self.hasMinus = true
            self.parts.append(.minus)
        case "PL":
            self.hasPlus = true
            self.parts.append(.plus)
        case "SG":
            self.hasMinus = true
            self.hasPlus = true
            self.parts.append(.sign)
        case "PR": self.hasBrackets = true
        case "L": self.parts.append(.currency)
        case "TH": self.parts.append(.ordinal(isUpper: isUpper))
        case "RN":
            self.isRoman = true
            self.parts.append(.roman(isUpper: isUpper))
        case "EEEE": self.isScientific = true
        case "V", "B": throw LanguageError.unsupported("\(name) in a pattern of to_char")
        default: self.parts.append(.text(first))
        }
    }

    /// Reads a text that the pattern describes: as many digits as it has, whatever stands between them. Nil: there are none.
    package func number(in text: String) -> LongDecimal? {
        var (whole, fraction, isPastPoint) = ("", "", false)
        for character in text {
            if character == ".", self.hasPoint {
                guard !isPastPoint else { break }
                isPastPoint = true
            } else if character.isASCII, character.isNumber {
                if isPastPoint {
                    if fraction.utf8.count < self.fraction { fraction.append(character) }
                } else if whole.utf8.count < self.whole {
                    whole.append(character)
                }
            }
        }
        guard !whole.isEmpty || !fraction.isEmpty else { return nil }
        let isNegative = text.contains("-") || self.hasBrackets && text.contains("<")
        if whole.isEmpty { whole = "0" }
        return LongDecimal((isNegative ? "-" : "") + whole + (isPastPoint ? "." : "") + fraction)
    }

    // MARK: Text

    package func text(of value: LongDecimal) -> String {
        if self.isScientific { return self.scientific(value) }
        if self.isRoman { return self.roman(value) }
        let rounded = value.rounded(to: self.fraction)
        var number = Array(rounded.magnitude.text.utf8)
        let wholeCount = number.firstIndex(of: 46) ?? number.count
        if wholeCount > self.whole {
            number = Array(repeating: 35, count: self.whole + self.fraction + 1)
            number[self.whole] = 46
        }
        var writer = Writer(self, number, blanks: max(0, self.whole - wholeCount), isNegative: rounded.isNegative)
        for part in self.parts { writer.write(part) }
        return String(decoding: writer.out, as: UTF8.self)
    }

    private func scientific(_ value: LongDecimal) -> String {
        let digits = value.magnitude.text.filter { $0 != "." }.drop { $0 == "0" }
        let whole = value.magnitude.text.prefix { $0 != "." }
        let leading = value.magnitude.text.filter { $0 != "." }.count - digits.count
        var exponent = digits.isEmpty ? 0 : whole.count - leading - 1
        func mantissa() -> LongDecimal {
            let one = LongDecimal("1e\(exponent)") ?? .one
            return value.magnitude.divided(by: one, scale: self.fraction)
        }
        var number = mantissa()
        if !(number < LongDecimal(Int64(10))) {
            exponent += 1
            number = mantissa()
        }
        let power = "\(abs(exponent))"
        return (value.isNegative ? "-" : " ") + number.text + (exponent < 0 ? "e-" : "e+")
            + (power.count < 2 ? "0" : "") + power
    }

    private func roman(_ value: LongDecimal) -> String {
        let isUpper = self.parts.contains(.roman(isUpper: true))
        var text = String(repeating: "#", count: 15)
        if var rest = Int(value.rounded(to: 0).text), (1...3999).contains(rest) {
            text = ""
            for (size, letters) in [
                (1000, "M"), (900, "CM"), (500, "D"), (400, "CD"), (100, "C"), (90, "XC"), (50, "L"), (40, "XL"),
                (10, "X"), (9, "IX"), (5, "V"), (4, "IV"), (1, "I"),
            ] {
                while rest >= size { (rest, text) = (rest - size, text + letters) }
            }
        }
        let blanks = self.isFilled ? String(repeating: " ", count: 15 - text.count) : ""
        return blanks + (isUpper ? text : text.lowercased())
    }

    /// The number's digits on their way through the pattern.
    private struct Writer {
        let pattern: NumberPattern
        let number: [UInt8]
        /// So many places of the pattern lie before the first digit.
        let blanks: Int
        let isNegative: Bool
        var out: [UInt8] = []
        /// The next digit, and the next place of the pattern.
        private var next = 0
        private var place = 0
        private var count: Int
        private var hasBegun = false
        private var isSigned: Bool
        private var hasBrackets: Bool
        private var sign: SignPlace
        /// Without FM's noughts at the end.
        private var last: Int?

        init(_ pattern: NumberPattern, _ number: [UInt8], blanks: Int, isNegative: Bool) {
            self.pattern = pattern
            self.number = number
            self.blanks = blanks
            self.isNegative = isNegative
            self.hasBrackets = pattern.hasBrackets
            self.sign = pattern.sign
            if pattern.hasPlus || pattern.hasMinus {
                self.isSigned = pattern.hasMinus
            } else {
                if !isNegative, !pattern.isFilled { self.hasBrackets = false }
                self.isSigned = !isNegative && !pattern.isFilled && pattern.sign == .none
                if pattern.sign == .before, pattern.whole == pattern.digitsBeforeSign { self.sign = .behind }
            }
            self.count = pattern.fraction + pattern.whole - 1
            if !pattern.isFilled, pattern.hasPoint, let point = number.firstIndex(of: 46) {
                var last = number[point...].lastIndex { $0 != 48 } ?? point
                if pattern.lastZero > blanks { last = max(last, min(number.count - 1, pattern.lastZero - blanks)) }
                self.last = last
            }
            if !self.isSigned, blanks == 0 { self.count += 1 }
        }

        /// A nought before the point is left out, unless the pattern has one.
        private var isHiddenNought: Bool {
            self.pattern.firstZero == nil && self.next == 0 && self.number.first == 48 && self.pattern.fraction != 0
        }

        private var endsAtPoint: Bool { self.last.map { self.number[$0] == 46 } ?? false }

        mutating func write(_ part: Part) {
            let isFilled = self.pattern.isFilled
            switch part {
            case .digit(let isZero): self.digit(isZero: isZero)
            case .point: self.digit(isZero: false)
            case .group:
                if self.hasBegun { self.out.append(44) } else if isFilled { self.out.append(32) }
            case .currency: self.out.append(32)
            case .minus:
                if self.isNegative { self.out.append(45) } else if isFilled { self.out.append(32) }
            case .plus:
                if !self.isNegative { self.out.append(43) } else if isFilled { self.out.append(32) }
            case .sign: self.out.append(self.isNegative ? 45 : 43)
            case .ordinal(let isUpper):
                guard !self.isNegative, !self.pattern.hasPoint, self.number.first != 35 else { return }
                let text = TimePattern.ordinal(String(decoding: self.number, as: UTF8.self))
                self.out += Array((isUpper ? text.uppercased() : text).utf8)
            case .text(let character): self.out += Array(String(character).utf8)
            case .mark, .roman: break
            }
        }

        private mutating func writeSign() {
            if self.sign != .none {
                guard self.sign == .before else { return }
                self.out.append(self.isNegative ? 45 : 43)
            } else if self.hasBrackets {
                self.out.append(self.isNegative ? 60 : 32)
            } else if self.isNegative {
                self.out.append(45)
            } else if self.pattern.isFilled {
                self.out.append(32)
            }
            self.isSigned = true
        }

        private mutating func digit(isZero: Bool) {
            let firstZero = self.pattern.firstZero
            if !self.isSigned, self.place >= self.blanks || firstZero == self.place,
                !self.isHiddenNought || self.endsAtPoint
            {
                self.writeSign()
            }
            if self.place < self.blanks {
                if let firstZero, firstZero <= self.place {
                    self.out.append(48)
                    self.hasBegun = true
                } else if self.pattern.isFilled {
                    self.out.append(32)
                }
            } else if self.next < self.number.count {
                let byte = self.number[self.next]
                if byte == 46 {
                    self.out.append(46)
                } else if let last = self.last, self.next > last, !isZero {
                    // One of FM's noughts.
                } else if self.isHiddenNought {
                    if self.pattern.isFilled { self.out.append(32) } else if self.endsAtPoint { self.out.append(48) }
                } else {
                    self.out.append(byte)
                    self.hasBegun = true
                }
                self.next += 1
            }
            var end = self.count + (self.blanks > 0 ? 1 : 0) + (self.pattern.hasPoint ? 1 : 0)
            if let last = self.last, last == self.next { end = self.place }
            if self.place + 1 == end {
                if self.isSigned, self.hasBrackets {
                    self.out.append(self.isNegative ? 62 : 32)
                } else if self.sign == .behind {
                    self.out.append(self.isNegative ? 45 : 43)
                }
            }
            self.place += 1
        }
    }
}
