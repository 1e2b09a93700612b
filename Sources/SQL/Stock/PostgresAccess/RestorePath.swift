import ByteText

/// Chooses the `search_path` for each entry of a dump.
///
/// `pg_dump` qualifies all names but the built-in ones, and relies on an empty path. That would break every function that names
/// a table without its schema. So the path is only as strict as it must be for built-in names to keep their meaning.
struct RestorePath {
    /// The database's own.
    private static let usual = "RESET search_path;\n"
    private static let catalogFirst = """
        RESET search_path; SELECT pg_catalog.set_config('search_path', \
        pg_catalog.rtrim(pg_catalog.concat('pg_catalog,', pg_catalog.current_setting('search_path')), ', '), false);

        """
    private static let empty = "SET search_path = '';\n"

    /// The names of the functions and operators so far. From anywhere in the path, one wins against a polymorphic built-in.
    private var routines: Set<[UInt8]> = []

    /// Each entry sets its own, because `pg_restore` reorders them, and one that fails takes its setting back.
    mutating func set(in entry: inout DumpEntry) {
        let definition = entry.definition ?? []
        if entry.kind == "TABLE DATA", entry.hasData {
            // `pg_restore` interprets a comment at the beginning.
            entry.definition = definition + Array("\n\(Self.usual)".utf8)
        } else if !definition.isEmpty, entry.schema?.isEmpty == false || entry.kind == "CAST" {
            let strict = self.routines.isDisjoint(with: Self.calls(in: definition)) ? Self.catalogFirst : Self.empty
            entry.definition = Array((entry.kind == "MATERIALIZED VIEW DATA" ? Self.usual : strict).utf8) + definition
        }
        if ["FUNCTION", "PROCEDURE", "AGGREGATE", "OPERATOR"].contains(entry.kind), let name = entry.name {
            self.routines.insert(Array(name.prefix { $0 != UInt8(ascii: "(") }))
        }
    }

    /// All that looks like a function or an operator. A name keeps its schema, if it has one.
    private static func calls(in definition: [UInt8]) -> [[UInt8]] {
        let text = definition.filter { $0 != UInt8(ascii: "\"") }
        let words = text.split { $0.isBlank || "([,:".utf8.contains($0) }
        return words.filter { word in
            text[word.endIndex...].first == UInt8(ascii: "(")
                || word.allSatisfy { "+-*/<>=~!@#%^&|?".utf8.contains($0) }
        }.map { Array($0) }
    }
}
