extension Reply {
    /// Redis's reply to COMMAND INFO or COMMAND DOCS without its prose, as `tools/command-texts` records it.
    var withoutProse: Reply {
        let prose = ["complexity", "history", "notes", "replaced_by"].map { Reply.bulk(Array($0.utf8)) }
        var kept: [Reply] = []
        var rest = self.elements[...]
        while let element = rest.popFirst() {
            let isKey = kept.count.isMultiple(of: 2) && !rest.isEmpty
            if isKey, prose.contains(element) {
                rest.removeFirst()
            } else if isKey, element == .bulk(Array("summary".utf8)) {
                rest.removeFirst()
                kept += [element, .bulk([])]
            } else {
                kept.append(element.withoutProse)
            }
        }
        switch self {
        case .array: return .array(kept)
        case .map: return .map(kept)
        case .set: return .set(kept)
        case .simple, .error, .integer, .bulk, .null: return self
        }
    }
}
