/// The end of the catalog's snapshot: for each section that is not empty, u8 tag, u32 length, bytes, in the order of the tags.
/// Sections exist from version 7 on.
extension CatalogMachine {
    /// The tag is the first byte of the commands that change the section.
    private enum Section: UInt8, CaseIterable {
        case accounts = 13
        case backups = 14
        case layout = 15
        case crashes = 25
        case ledger = 27
    }

    var encodedSections: [UInt8] {
        var out = FieldWriter()
        for section in Section.allCases {
            var body = FieldWriter()
            switch section {
            case .accounts: if self.accounts != AccountRecords() { self.accounts.encode(into: &body) }
            case .backups: if self.backups != BackupRecord() { self.backups.encode(into: &body) }
            case .layout: if self.layout != Layout() { self.layout.encode(into: &body) }
            case .crashes: if self.crashes != CrashLedger() { self.crashes.encode(into: &body) }
            case .ledger: if self.takesFacts { out.put(section: section.rawValue, LedgerCoder.encode(self.ledger)) }
            }
            if !body.bytes.isEmpty { out.put(section: section.rawValue, body.bytes) }
        }
        return out.bytes
    }

    func restoreSections(_ reader: inout FieldReader) throws(Malformed) {
        while !reader.isAtEnd {
            guard let section = reader.take(UInt8.self).flatMap(Section.init), var body = reader.section() else {
                throw Malformed()
            }
            switch section {
            case .accounts:
                guard let accounts = AccountRecords(&body) else { throw Malformed() }
                self.accounts = accounts
            case .backups:
                guard let backups = BackupRecord(&body) else { throw Malformed() }
                self.backups = backups
            case .layout:
                guard let layout = Layout(&body) else { throw Malformed() }
                self.layout = layout
            case .crashes:
                guard let crashes = CrashLedger(&body) else { throw Malformed() }
                self.crashes = crashes
            case .ledger:
                guard let ledger: Ledger = LedgerCoder.decode(&body) else { throw Malformed() }
                self.ledger = ledger
            }
            guard body.isAtEnd else { throw Malformed() }
        }
    }
}
