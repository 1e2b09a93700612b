import Cache

extension ReplyBuffer {
    mutating func bulk(text: String) { self.bulk(Array(text.utf8)) }

    mutating func texts(_ texts: [String]) {
        self.array(texts.count)
        for text in texts { self.bulk(text: text) }
    }

    mutating func fields(_ fields: [(String, String)]) {
        self.map(fields.count)
        for (name, value) in fields { self.field(name, value) }
    }

    mutating func field(_ name: String, _ value: String) {
        self.bulk(text: name)
        self.bulk(text: value)
    }

    mutating func field(_ name: String, _ value: Int) {
        self.bulk(text: name)
        self.integer(Int64(value))
    }

    mutating func verbatim(lines: [String], ending: String = "\r\n") {
        self.verbatim(lines.flatMap { Array(($0 + ending).utf8) })
    }
}
