/// A bucket that has never had versioning has neither state.
package enum Versioning: String, Sendable {
    case enabled = "Enabled"
    /// Writes replace the null version. Other versions stay.
    case suspended = "Suspended"

    package init?(encoded: [UInt8]) { self.init(rawValue: String(decoding: encoded, as: UTF8.self)) }
    package var encoded: [UInt8] { Array(self.rawValue.utf8) }
}

/// Names a version of an object. Later versions have higher numbers.
package struct VersionID: Hashable, Sendable, CustomStringConvertible {
    var number: UInt64

    /// Of a version that was written while versioning was not enabled. A key has at most one.
    package static let null = VersionID(number: 0)

    init(number: UInt64) { self.number = number }

    /// - Parameter text: exactly as `description` gives it.
    package init?(_ text: String) {
        self.number = UInt64(text, radix: 16) ?? 0
        guard text == self.description else { return nil }
    }

    package var description: String {
        let digits = String(self.number, radix: 16)
        return self == .null ? "null" : String(repeating: "0", count: 16 - digits.count) + digits
    }
}

/// A key, or one version of it.
package struct ObjectName: Hashable, Sendable {
    package var key: [UInt8]
    package var version: VersionID?

    package init(_ key: [UInt8], version: VersionID? = nil) {
        self.key = key
        self.version = version
    }
}

/// What versioning and lifecycle rules say of an object.
package struct ObjectNotes: Hashable, Sendable {
    package var version: VersionID?
    package var isDeleteMarker: Bool
    package var expiry: Lifecycle.Expiry?

    package init(version: VersionID? = nil, isDeleteMarker: Bool = false, expiry: Lifecycle.Expiry? = nil) {
        self.version = version
        self.isDeleteMarker = isDeleteMarker
        self.expiry = expiry
    }
}

/// On success, the version that was removed or the delete marker that was added.
package typealias DeletionOutcome = Result<ObjectNotes, FilesReply.Refusal>

/// Versions in the order of their keys, and for each key the newest first.
package struct VersionPage: Hashable, Sendable {
    package struct Version: Hashable, Sendable {
        package var key: [UInt8]
        package var id: VersionID
        package var isLatest: Bool
        package var isDeleteMarker: Bool
        package var file: FileDescription
    }

    package var versions: [Version] = []
    package var commonPrefixes: [[UInt8]] = []
    /// What the next page begins after; nil if there is none.
    package var next: ObjectName?

    init() {}

    /// Shows each object as its key's only version.
    package init(_ page: FilesReply.Page) {
        for item in page.items {
            switch item {
            case .object(let key, let file):
                self.versions.append(Version(key: key, id: .null, isLatest: true, isDeleteMarker: false, file: file))
            case .commonPrefix(let prefix): self.commonPrefixes.append(prefix)
            }
        }
        self.next = page.next.map { ObjectName($0, version: .null) }
    }
}
