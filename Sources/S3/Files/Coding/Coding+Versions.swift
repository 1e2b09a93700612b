import Formats

extension [UInt8] {
    mutating func append(name: ObjectName) {
        self.append(string: name.key)
        self.append(optional: name.version?.number)
    }

    mutating func append(notes: ObjectNotes) {
        self.append(optional: notes.version?.number)
        self.append(notes.isDeleteMarker ? 1 : 0)
        self.append(optional: notes.expiry?.time)
        if let expiry = notes.expiry { self.append(string: expiry.rule) }
    }

    mutating func append(outcome: DeletionOutcome) {
        switch outcome {
        case .failure(let refusal): self.append(refusal.rawValue)
        case .success(let notes):
            self.append(0)
            self.append(notes: notes)
        }
    }

    mutating func append(page: VersionPage) {
        self.append(all: page.versions) { out, version in
            out.append(string: version.key)
            out.append(littleEndian: version.id.number)
            out += [version.isLatest ? 1 : 0, version.isDeleteMarker ? 1 : 0]
            out.append(version.file)
        }
        self.append(all: page.commonPrefixes) { $0.append(string: $1) }
        self.append(page.next == nil ? 0 : 1)
        if let next = page.next { self.append(name: next) }
    }
}

extension ByteReader {
    mutating func optionalVersion() throws(MalformedBytes) -> VersionID? {
        try self.optional(UInt64.self).map(VersionID.init(number:))
    }

    mutating func objectName() throws(MalformedBytes) -> ObjectName {
        ObjectName(try self.string(), version: try self.optionalVersion())
    }

    mutating func notes() throws(MalformedBytes) -> ObjectNotes {
        var notes = ObjectNotes(version: try self.optionalVersion(), isDeleteMarker: try self.flag())
        if let time = try self.optional(UInt64.self) {
            notes.expiry = Lifecycle.Expiry(time: time, rule: try self.string())
        }
        return notes
    }

    mutating func deletionOutcome() throws(MalformedBytes) -> DeletionOutcome {
        let kind = try self.read(UInt8.self)
        if kind == 0 { return .success(try self.notes()) }
        guard let refusal = FilesReply.Refusal(rawValue: kind) else { throw MalformedBytes("an unknown refusal") }
        return .failure(refusal)
    }

    mutating func versionPage() throws(MalformedBytes) -> VersionPage {
        var page = VersionPage()
        page.versions = try self.all { reader throws(MalformedBytes) in
            VersionPage.Version(
                key: try reader.string(), id: VersionID(number: try reader.read(UInt64.self)),
                isLatest: try reader.flag(), isDeleteMarker: try reader.flag(), file: try reader.file())
        }
        page.commonPrefixes = try self.all { reader throws(MalformedBytes) in try reader.string() }
        page.next = try self.flag() ? try self.objectName() : nil
        return page
    }
}
