import Database
import PostgresLanguage
import SQLText

/// Arrays. They are kept in PostgreSQL's text form; SQLite's JSON functions take them apart.
extension Functions {
    private static func json(_ item: String?, _ type: PostgresType) -> String {
        guard let item else { return "null" }
        switch try? Constant(item, as: type) {
        case .integer(let value): return "\(value)"
        case .real(let value): return value.isFinite ? "\(value)" : value < 0 ? "-9e999" : "9e999"
        case .text(let text): return Self.jsonString(text)
        default: return Self.jsonString(item)
        }
    }

    func addArrays(_ connection: SQLiteConnection) throws {
        try connection.define("pg_array") { .text(ArrayText.encode($0.map { WireValue.text($0, as: .text) })) }
        try self.strict(connection, "pg_elements", 2) { arguments in
            let type = PostgresType(name: Self.text(arguments[1])) ?? .text
            let items = try Self.items(arguments[0])
            return .text("[" + items.map { Self.json($0, type) }.joined(separator: ",") + "]")
        }
        try self.strict(connection, "pg_element", 2) { arguments in
            let items = try Self.items(arguments[0])
            let place = Self.integer(arguments[1]) - 1
            return items.indices.contains(place) ? items[place].map { .text($0) } ?? .null : .null
        }
        // From a place to another; 0 and NULL: to the end.
        try self.strict(connection, "pg_slice", 3) { arguments in
            let items = try Self.items(arguments[0])
            let first = max(1, Self.integer(arguments[1]))
            let last = min(items.count, Self.integer(arguments[2]))
            return .text(ArrayText.encode(first <= last ? Array(items[first - 1..<last]) : []))
        }
        // By this they are compared: element by element, NULL as the greatest.
        for name in ["pg_array_key", "pg_array_of_keys"] {
            try self.strict(connection, name, 2) { arguments in
                let type = PostgresType(name: Self.text(arguments[1])) ?? .text
                let key = try Self.items(arguments[0]).reduce(into: [UInt8]()) { key, item in
                    guard let item else { return key.append(3) }
                    key.append(2)
                    key += try Self.key(of: item, type)
                }
                return .blob(key + [1])
            }
        }
        try self.strict(connection, "pg_fitted", 2) { arguments in
            let type = PostgresType(declaration: Self.text(arguments[1]))
            return .text(try ArrayText.fitted(Self.text(arguments[0]), to: type, cuts: false))
        }
        // Of one dimension, whose first place is 1.
        for name in ["array_length", "array_upper", "array_lower"] {
            try self.strict(connection, name, 2) { arguments in
                let count = try ArrayText.decode(Self.text(arguments[0])).count
                guard count > 0, Self.integer(arguments[1]) == 1 else { return .null }
                return .integer(name == "array_lower" ? 1 : Int64(count))
            }
        }
        try self.strict(connection, "array_ndims", 1) { try Self.items($0[0]).isEmpty ? .null : .integer(1) }
        try self.strict(connection, "array_dims", 1) { arguments in
            let count = try Self.items(arguments[0]).count
            return count == 0 ? .null : .text("[1:\(count)]")
        }
        try self.strict(connection, "cardinality", 1) { .integer(Int64(try ArrayText.decode(Self.text($0[0])).count)) }
        try connection.define("array_to_string", atLeast: 2) { arguments in
            guard arguments[0] != .null, arguments[1] != .null else { return .null }
            let other = arguments.count > 2 && arguments[2] != .null ? Self.text(arguments[2]) : nil
            let items = try ArrayText.decode(Self.text(arguments[0])).compactMap { $0 ?? other }
            return .text(try Self.joined(items, by: Self.text(arguments[1])))
        }
        // Of an array and NULL the array is left.
        try connection.define("pg_join", arguments: 2) { arguments in
            guard let missing = arguments.firstIndex(of: .null) else {
                let items = try arguments.map { try ArrayText.decode(Self.text($0)) }
                return .text(ArrayText.encode(items[0] + items[1]))
            }
            return arguments[1 - missing]
        }
        // `[[1,"a"],[2,"b"]]`: elements of several arrays side by side.
        try connection.define("pg_zip") { arguments in
            let lists = try stride(from: 0, to: arguments.count - 1, by: 2).map { index in
                let type = PostgresType(name: Self.text(arguments[index + 1])) ?? .text
                return try Self.items(arguments[index]).map { Self.json($0, type) }
            }
            let count = lists.map(\.count).max() ?? 0
            let rows = (0..<count).map { row in
                "[" + lists.map { row < $0.count ? $0[row] : "null" }.joined(separator: ",") + "]"
            }
            return .text("[" + rows.joined(separator: ",") + "]")
        }
        try self.addArraySearch(connection)
    }

    /// Bytes that sort as an element does, and are equal where elements are.
    private static func key(of item: String, _ type: PostgresType) throws -> [UInt8] {
        if type.isNumeric { return DecimalKey.bytes(of: try Constant(item, as: type)) }
        switch type.kind {
        case .interval: return DecimalKey.bytes(of: Constant.integer(Interval(item)?.span ?? 0))
        case .timetz: return DecimalKey.bytes(of: Constant.integer(Self.key(ofZonedTime: item) ?? 0))
        case .jsonb: return try JSONDocument(item).sortingKey
        default: return Array(item.utf8).flatMap { byte -> [UInt8] in byte == 0 ? [0, 1] : [byte] } + [0]
        }
    }

    /// An array in which elements are looked for. NULL is found, too.
    private struct Search {
        let items: [String?]
        let type: PostgresType

        func keys(_ items: [String?]) throws -> [[UInt8]?] {
            try items.map { item in try item.map { try Functions.key(of: $0, self.type) } }
        }

        func places(of value: SQLValue) throws -> [Int] {
            let (keys, wanted) = (try self.keys(self.items), try self.keys([WireValue.text(value, as: .text)])[0])
            return keys.indices.filter { keys[$0] == wanted }
        }

        /// For each element of another array, whether this one has it. NULL equals nothing here.
        func has(_ other: SQLValue) throws -> [Bool] {
            let own = Set(try self.keys(self.items))
            return try self.keys(Functions.items(other)).map { $0 != nil && own.contains($0) }
        }
    }

    private func addArraySearch(_ connection: SQLiteConnection) throws {
        func wanted(_ value: SQLValue) -> String? { WireValue.text(value, as: .text) }
        /// Also `name_typed`, which first takes the type of elements that are not compared as text.
        func define(_ name: String, atLeast count: Int, _ body: @escaping (Search, [SQLValue]) throws -> SQLValue)
            throws
        {
            for isTyped in [false, true] {
                try connection.define(isTyped ? name + "_typed" : name, atLeast: isTyped ? count + 1 : count) { all in
                    let type = (isTyped ? PostgresType(name: Self.text(all[0])) : nil) ?? PostgresType.text
                    let arguments = isTyped ? Array(all.dropFirst()) : all
                    guard arguments[0] != .null else { return .null }
                    do {
                        return try body(Search(items: try Self.items(arguments[0]), type: type), arguments)
                    } catch let error as LanguageError { throw FunctionError(error.code, error.message) }
                }
            }
        }
        try define("pg_array_contains", atLeast: 2) { search, arguments in
            guard arguments[1] != .null else { return .null }
            return .integer(try search.has(arguments[1]).contains(false) ? 0 : 1)
        }
        try define("pg_overlaps", atLeast: 2) { search, arguments in
            guard arguments[1] != .null else { return .null }
            return .integer(try search.has(arguments[1]).contains(true) ? 1 : 0)
        }
        try define("array_remove", atLeast: 2) { search, arguments in
            let places = Set(try search.places(of: arguments[1]))
            return .text(
                ArrayText.encode(search.items.indices.filter { !places.contains($0) }.map { search.items[$0] }))
        }
        try define("array_replace", atLeast: 3) { search, arguments in
            var items = search.items
            for place in try search.places(of: arguments[1]) { items[place] = wanted(arguments[2]) }
            return .text(ArrayText.encode(items))
        }
        try define("array_position", atLeast: 2) { search, arguments in
            let start = arguments.count > 2 ? max(1, Self.integer(arguments[2])) : 1
            let place = try search.places(of: arguments[1]).first { $0 >= start - 1 }
            return place.map { .integer(Int64($0) + 1) } ?? .null
        }
        try define("array_positions", atLeast: 2) { search, arguments in
            .text(ArrayText.encode(try search.places(of: arguments[1]).map { "\($0 + 1)" }))
        }
        try connection.define("trim_array", atLeast: 2) { arguments in
            guard !arguments.contains(.null) else { return .null }
            let items = try Self.items(arguments[0])
            let count = Self.integer(arguments[1])
            guard (0...items.count).contains(count) else {
                throw FunctionError("2202E", "number of elements to trim must be between 0 and \(items.count)")
            }
            return .text(ArrayText.encode(items.dropLast(count)))
        }
        try connection.define("string_to_array", atLeast: 2) { arguments in
            guard arguments[0] != .null else { return .null }
            let text = Self.text(arguments[0])
            let none = arguments.count > 2 ? wanted(arguments[2]) : nil
            guard !text.isEmpty else { return .text("{}") }
            // Without a separator each character is one.
            let parts = wanted(arguments[1]).map { text.splitExactly(at: $0) } ?? text.unicodeScalars.map { String($0) }
            return .text(ArrayText.encode(parts.map { none?.isExactly($0) ?? false ? nil : $0 }))
        }
    }

    /// Of an array, or of an `int2vector`, whose elements stand between blanks.
    private static func items(_ value: SQLValue) throws -> [String?] {
        if value == .null { return [] }
        let text = Self.text(value)
        guard text.first == "{" || !text.allSatisfy({ $0.isNumber || $0 == " " }) else {
            return text.split(separator: " ").map(String.init)
        }
        return try ArrayText.decode(text)
    }
}
