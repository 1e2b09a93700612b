/// The hidden view by which a conversion stops a database's writes (docs/decisions/0096-converting-a-database.md). Its
/// name holds the name of the staged space.
package enum ConversionMark {
    private static let prefix = "$conversion "

    /// In SQLite's SQL: the names of the staged spaces that have left a mark.
    package static let query = """
        SELECT substr(name, \(Self.prefix.utf8.count + 1), length(name) - \(Self.prefix.utf8.count + 1)) \
        FROM main.sqlite_schema WHERE type = 'view' AND name GLOB '\(Self.prefix)*.'
        """

    /// Quoted. The catalog hides names that end with a dot.
    package static func view(of stagedName: String) -> String { quoted(self.prefix + stagedName + ".") }
}
