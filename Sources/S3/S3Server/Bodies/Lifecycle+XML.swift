import Files

/// Lifecycle rules as S3 writes them. All of a document must be understood: a skipped filter would delete the whole bucket.
extension Lifecycle {
    init(_ document: XMLElement) throws(S3Error) {
        guard document.name == "LifecycleConfiguration", !document.children.isEmpty else { throw .malformedXML }
        try document.expect(once: [], repeated: ["Rule"])
        guard document.children.count <= Self.maxRules else {
            throw .invalidArgument("A bucket can have at most \(Self.maxRules) lifecycle rules.")
        }
        self.init(rules: try document.children.map(Rule.init))
        for at in self.rules.indices where self.rules[at].id.isEmpty {
            self.rules[at].id = Array("unnamed-\(at + 1)".utf8)
        }
        guard Set(self.rules.map(\.id)).count == self.rules.count else {
            throw .invalidArgument("Rule ID must be unique.")
        }
    }

    var document: XMLText {
        var document = XMLText()
        document.element("LifecycleConfiguration", isRoot: true) {
            for rule in self.rules { $0.element("Rule", rule.write) }
        }
        return document
    }
}

extension Lifecycle.Rule {
    private static let actions = ["Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"]
    private static let dayRange = 1...UInt32(Int32.max)

    fileprivate init(_ rule: XMLElement) throws(S3Error) {
        self.init()
        guard !rule.children.contains(where: { $0.name.hasSuffix("Transition") }) else {
            throw .notImplemented("transitions between storage classes")
        }
        try rule.expect(once: ["ID", "Status", "Prefix", "Filter"] + Self.actions)
        self.id = try rule.leaf("ID")?.text ?? []
        // Amazon S3 has the same limit.
        guard self.id.count <= 255 else { throw .invalidArgument("A rule's ID can have at most 255 bytes.") }
        guard let isEnabled = try rule.flag("Status", yes: "Enabled", no: "Disabled") else { throw .malformedXML }
        self.isEnabled = isEnabled
        switch (try rule.leaf("Prefix"), rule.first("Filter")) {
        case (let prefix?, nil): (self.prefix, self.hasBarePrefix) = (prefix.text, true)
        case (nil, let filter?): try self.read(filter: filter)
        default: throw .malformedXML
        }
        try self.readActions(of: rule)
        let isAboutContents = !self.tags.isEmpty || self.largerThan != nil || self.smallerThan != nil
        guard !isAboutContents || self.uploadDays == nil && self.removesLoneMarkers != true else {
            throw .invalidRequest("A rule for uploads or delete markers cannot filter by tags or size.")
        }
    }

    private mutating func read(filter: XMLElement) throws(S3Error) {
        guard filter.children.count <= 1, filter.value.isEmpty else { throw .malformedXML }
        let terms = filter.first("And") ?? filter
        try terms.expect(once: ["Prefix", "ObjectSizeGreaterThan", "ObjectSizeLessThan"], repeated: ["Tag"])
        self.prefix = try terms.leaf("Prefix")?.text ?? []
        self.largerThan = try terms.number("ObjectSizeGreaterThan", in: 0...UInt64(Int64.max))
        self.smallerThan = try terms.number("ObjectSizeLessThan", in: (self.largerThan ?? 0) + 1...UInt64.max)
        var tags = Tags(query: "")
        for tag in terms.all("Tag") {
            try tag.expect(once: ["Key", "Value"])
            guard let name = try tag.leaf("Key"), let value = try tag.leaf("Value") else { throw .malformedXML }
            tags.pairs.append((String(decoding: name.text, as: UTF8.self), String(decoding: value.text, as: UTF8.self)))
        }
        try tags.check()
        self.tags = tags.query.utf8.split(separator: UInt8(ascii: "&")).map { Array($0) }
    }

    private mutating func readActions(of rule: XMLElement) throws(S3Error) {
        guard Self.actions.contains(where: { rule.first($0) != nil }) else {
            throw .invalidRequest("At least one action needs to be specified in a rule.")
        }
        if let action = rule.first("Expiration") {
            try action.expect(once: ["Days", "Date", "ExpiredObjectDeleteMarker"])
            self.days = try action.number("Days", in: Self.dayRange)
            self.removesLoneMarkers = try action.flag("ExpiredObjectDeleteMarker", yes: "true", no: "false")
            if let text = try action.leaf("Date")?.value {
                guard let date = Timestamp(iso: text), date.seconds >= 0, date.seconds % 86_400 == 0 else {
                    throw .invalidArgument("Date must be a midnight in UTC after 1969, such as 2030-01-01T00:00:00Z.")
                }
                self.date = UInt64(date.seconds)
            }
            guard action.children.count == 1 else { throw .malformedXML }
        }
        if let action = rule.first("NoncurrentVersionExpiration") {
            try action.expect(once: ["NoncurrentDays", "NewerNoncurrentVersions"])
            self.noncurrentDays = try action.number("NoncurrentDays", in: Self.dayRange)
            self.keptVersions = try action.number("NewerNoncurrentVersions", in: 1...Lifecycle.maxKeptVersions)
            guard self.noncurrentDays != nil else { throw .malformedXML }
        }
        if let action = rule.first("AbortIncompleteMultipartUpload") {
            try action.expect(once: ["DaysAfterInitiation"])
            self.uploadDays = try action.number("DaysAfterInitiation", in: Self.dayRange)
            guard self.uploadDays != nil else { throw .malformedXML }
        }
    }

    fileprivate func write(to rule: inout XMLText) {
        rule.element("ID", self.id)
        let terms =
            self.tags.count + [!self.prefix.isEmpty, self.largerThan != nil, self.smallerThan != nil].count { $0 }
        if self.hasBarePrefix {
            rule.element("Prefix", self.prefix)
        } else {
            rule.element("Filter") {
                if terms > 1 { $0.element("And", self.writeTerms) } else { self.writeTerms(to: &$0) }
            }
        }
        rule.element("Status", self.isEnabled ? "Enabled" : "Disabled")
        if let days { rule.element("Expiration") { $0.element("Days", "\(days)") } }
        if let date { rule.element("Expiration") { $0.element("Date", Timestamp(seconds: Int64(clamping: date)).iso) } }
        if let removesLoneMarkers {
            rule.element("Expiration") { $0.element("ExpiredObjectDeleteMarker", "\(removesLoneMarkers)") }
        }
        if let noncurrentDays {
            rule.element("NoncurrentVersionExpiration") {
                $0.element("NoncurrentDays", "\(noncurrentDays)")
                if let keptVersions { $0.element("NewerNoncurrentVersions", "\(keptVersions)") }
            }
        }
        if let uploadDays {
            rule.element("AbortIncompleteMultipartUpload") { $0.element("DaysAfterInitiation", "\(uploadDays)") }
        }
    }

    private func writeTerms(to filter: inout XMLText) {
        if !self.prefix.isEmpty { filter.element("Prefix", self.prefix) }
        for (name, value) in self.tags.flatMap({ Tags(query: String(decoding: $0, as: UTF8.self)).pairs }) {
            filter.element("Tag") {
                $0.element("Key", name)
                $0.element("Value", value)
            }
        }
        if let largerThan { filter.element("ObjectSizeGreaterThan", "\(largerThan)") }
        if let smallerThan { filter.element("ObjectSizeLessThan", "\(smallerThan)") }
    }
}

extension XMLElement {
    /// It has only such children, and no text.
    fileprivate func expect(once: [String], repeated: [String] = []) throws(S3Error) {
        guard self.value.isEmpty, (try? self.allow(once: once, repeated: repeated)) != nil else { throw .malformedXML }
    }

    /// A child that has only text.
    fileprivate func leaf(_ name: String) throws(S3Error) -> XMLElement? {
        guard let child = self.first(name) else { return nil }
        guard child.children.isEmpty, String(validating: child.text, as: UTF8.self) != nil else { throw .malformedXML }
        return child
    }

    fileprivate func flag(_ name: String, yes: String, no: String) throws(S3Error) -> Bool? {
        guard let text = try self.leaf(name)?.value else { return nil }
        guard text == yes || text == no else { throw .malformedXML }
        return text == yes
    }

    fileprivate func number<Number: FixedWidthInteger>(_ name: String, in range: ClosedRange<Number>) throws(S3Error)
        -> Number?
    {
        guard let text = try self.leaf(name)?.value else { return nil }
        guard let number = Number(text), range.contains(number) else {
            throw .invalidArgument("\(name) must be an integer from \(range.lowerBound) to \(range.upperBound).")
        }
        return number
    }
}
