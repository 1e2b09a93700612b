import SQLText

/// What `jsonb`'s operators and functions make of a value.
extension JSONDocument {
    package enum Change: Sendable {
        /// What is there is exchanged, and what is not is made.
        case set
        case replace
        /// A new element before the one at the path, or behind it; a new member.
        case before, after
        case remove
    }

    /// `||`: of two objects the second one's members hold, all else becomes one array.
    package func joined(with other: JSONDocument) -> JSONDocument {
        switch (self, other) {
        case (.object(let one), .object(let other)): .object(sorting: one + other)
        case (.array(let one), .array(let other)): .array(one + other)
        case (.array(let one), _): .array(one + [other])
        case (_, .array(let other)): .array([self] + other)
        default: .array([self, other])
        }
    }

    package func without(names: [String]) throws(LanguageError) -> JSONDocument {
        let names = Set(names.map(ExactText.init))
        switch self {
        case .object(let members): return .object(members.filter { !names.contains(ExactText($0.key)) })
        case .array(let items):
            return .array(
                items.filter { item in
                    if case .text(let text) = item { !names.contains(ExactText(text)) } else { true }
                })
        default: throw LanguageError("22023", "cannot delete from scalar")
        }
    }

    package func without(place: Int) throws(LanguageError) -> JSONDocument {
        guard case .array(var items) = self else {
            throw LanguageError(
                "22023",
                self.isContainer ? "cannot delete from object using integer index" : "cannot delete from scalar"
            )
        }
        let index = place < 0 ? items.count + place : place
        if items.indices.contains(index) { items.remove(at: index) }
        return .array(items)
    }

    package func changed(
        at path: ArraySlice<String?>, to value: JSONDocument?, _ change: Change
    ) throws(LanguageError) -> JSONDocument {
        guard self.isContainer else {
            throw LanguageError(
                "22023", change == .remove ? "cannot delete path in scalar" : "cannot set path in scalar")
        }
        guard let first = path.first else { return self }
        guard let first else { throw LanguageError("22004", "path element at position \(path.startIndex + 1) is null") }
        let rest = path.dropFirst()
        let isLast = rest.isEmpty
        switch self {
        case .object(var members):
            guard let index = members.firstIndex(where: { $0.key.isExactly(first) }) else {
                guard isLast, let value, change != .replace, change != .remove else { return self }
                return .object(sorting: members + [Member(first, value)])
            }
            if !isLast {
                guard members[index].value.isContainer else { return self }
                members[index].value = try members[index].value.changed(at: rest, to: value, change)
                return .object(members)
            }
            switch change {
            case .remove: members.remove(at: index)
            case .before, .after: throw LanguageError("22023", "cannot replace existing key")
            case .set, .replace: members[index].value = value ?? .null
            }
            return .object(members)
        case .array(var items):
            guard let place = Int(first) else {
                throw LanguageError(
                    "22P02", "path element at position \(path.startIndex + 1) is not an integer: \"\(first)\"")
            }
            let index = place < 0 ? items.count + place : place
            guard items.indices.contains(index) else {
                guard isLast, let value, change != .replace, change != .remove else { return self }
                return .array(place < 0 ? [value] + items : items + [value])
            }
            if !isLast {
                guard items[index].isContainer else { return self }
                items[index] = try items[index].changed(at: rest, to: value, change)
                return .array(items)
            }
            switch change {
            case .remove: items.remove(at: index)
            case .before: items.insert(value ?? .null, at: index)
            case .after: items.insert(value ?? .null, at: index + 1)
            case .set, .replace: items[index] = value ?? .null
            }
            return .array(items)
        default: return self
        }
    }

    /// Without members that are null, at any depth.
    package var withoutNulls: JSONDocument {
        switch self {
        case .object(let members):
            .object(
                members.compactMap { member in
                    if case .null = member.value { nil } else { Member(member.key, member.value.withoutNulls) }
                })
        case .array(let items): .array(items.map(\.withoutNulls))
        default: self
        }
    }
}
