import Database
import PostgresLanguage
import SQLText

/// Settings that a transaction changed end with it, as PostgreSQL has them.
extension PostgresSession {
    /// What the settings become when the transaction under way ends.
    struct SettingsAfter {
        var commit: Settings
        let rollback: Settings
    }

    /// - Parameters:
    ///   - value: nil: the one of the session's start.
    ///   - isLocal: until the transaction's end.
    func change(_ name: String, to value: String?, isLocal: Bool) throws {
        let name = name.lowercased()
        if self.block != .idle {
            var after = self.settingsAfter ?? SettingsAfter(commit: self.settings, rollback: self.settings)
            if !isLocal { try after.commit.set(name, value) }
            self.settingsAfter = after
        }
        try self.settings.set(name, value)
        self.settingsChanged([name])
    }

    func resetSettings() {
        if self.block != .idle, self.settingsAfter == nil {
            self.settingsAfter = SettingsAfter(commit: self.settings, rollback: self.settings)
        }
        self.settingsAfter?.commit.reset()
        var settings = self.settings
        settings.reset()
        for name in ["transaction_isolation", "transaction_read_only"] where self.block == .open {
            try? settings.set(name, self.settings.value(name))
        }
        self.take(settings)
    }

    /// What holds until a transaction's end is over.
    func endTransaction(isCommit: Bool) {
        self.endLocks()
        self.endNotices(isCommit: isCommit)
        self.endCursors(isCommit: isCommit)
        self.endConstraintModes()
        self.savepoints = []
        self.claimsWork = false
        if let after = self.settingsAfter.take() { self.take(isCommit ? after.commit : after.rollback) }
    }

    func take(_ settings: Settings) {
        let before = self.settings
        self.settings = settings
        self.settingsChanged(Settings.reported.filter { before.value($0) != self.settings.value($0) })
    }

    private func settingsChanged(_ names: [String]) {
        self.sql.readsStale = self.settings.readsStale
        self.facts.zone = self.settings.zone.zone
        for name in names where Settings.reported.contains(name) { self.report(name) }
    }

    /// What the client gives when it connects: by name, and as `options`, which has `-c name=value`.
    func takeSettings(_ parameters: [String: String]) throws {
        var given = Self.settings(inOptions: parameters["options"] ?? "")
        given += parameters.filter {
            !["user", "database", "replication", "options"].contains($0.key) && !$0.key.startsExactly(with: "_pq_.")
        }
        .sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        // Poolers and tools bring names that mean nothing here. Those are ignored, but a wrong value is refused.
        for (name, value) in given where Settings.isKnown(name) {
            try self.settings.set(name, value)
        }
        self.settings.begin()
        self.settingsChanged([])
    }

    /// `-c name=value`, `-cname=value`, `--name=value`; a backslash keeps a blank within a value.
    static func settings(inOptions text: String) -> [(String, String)] {
        var (words, word, isEscaped) = ([String](), "", false)
        for character in text.unicodeScalars {
            if !isEscaped, character == "\\" {
                isEscaped = true
            } else if !isEscaped, character.value <= 32 {
                words.append(word)
                word = ""
            } else {
                word.unicodeScalars.append(character)
                isEscaped = false
            }
        }
        words = (words + [word]).filter { !$0.isEmpty }
        var (found, index) = ([(String, String)](), 0)
        while index < words.count {
            var setting = words[index][...]
            index += 1
            if setting == "-c", index < words.count {
                setting = words[index][...]
                index += 1
            } else if setting.hasPrefix("-c") || setting.hasPrefix("--") {
                setting = setting.dropFirst(2)
            } else {
                continue
            }
            let parts = String(setting).splitExactly(at: "=", maxSplits: 1)
            if parts.count == 2 { found.append((parts[0].replacingExactly("-", with: "_"), parts[1])) }
        }
        return found
    }
}
