/// A command that PL/pgSQL puts together and runs, with `UInt8.unknownText` for each name or value that it puts in quotes.
struct FixedCommand {
    let text: [UInt8]

    /// The custom settings that it may set.
    var settings: SettingNames {
        self.hasComputedSetting ? .unknown : SettingNames(inCommand: self.text)
    }

    /// Whether one of its statements may set a setting beyond the transaction, by a name that is not in the text.
    private var hasComputedSetting: Bool {
        var cursor = SQLCursor(self.text[...], maxGapBytes: self.text.count)
        repeat {
            if Self.beginsComputedSetting(cursor) { return true }
        } while Self.takeStatement(&cursor)
        return cursor.isLost
    }

    private static func beginsComputedSetting(_ start: SQLCursor) -> Bool {
        var cursor = start
        let keyword = cursor.takeName()[...]
        // The body of a block is a command of its own, which may be data.
        if keyword.spells("do") { return cursor.hasUnknownText }
        guard keyword.spells("set") || keyword.spells("reset") else { return keyword.contains(.unknownText) }
        cursor.take(.word("session"))
        return cursor.takeName().contains(.unknownText)
    }

    /// Returns whether a semicolon has ended it.
    private static func takeStatement(_ cursor: inout SQLCursor) -> Bool {
        while let token = cursor.takeToken() {
            if token == .symbol(";") { return true }
        }
        return false
    }
}
