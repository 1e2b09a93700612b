/// Settings that every node must understand before one is stored. They lie among the space's other settings, so backups have them.
package enum BucketSetting: UInt8, CaseIterable, Sendable {
    /// The two that open a bucket to the public. Only the S3 server interprets them.
    case policy = 1
    case acl = 2
    /// A `Versioning`. It cannot be removed.
    case versioning = 3
    /// A `Lifecycle`.
    case lifecycle = 4

    package var name: [UInt8] {
        switch self {
        case .policy: Array("policy".utf8)
        case .acl: Array("acl".utf8)
        case .versioning: Array("versioning".utf8)
        case .lifecycle: Array("lifecycle".utf8)
        }
    }
}

extension FilesCommand {
    /// Restores a setting of a backup. Lifecycle rules come back disabled: restored objects keep their age, and the rules would
    /// delete just those that the backup was needed for.
    package static func restoring(setting name: [UInt8], _ value: [UInt8]) -> FilesCommand {
        guard let setting = BucketSetting.allCases.first(where: { $0.name == name }) else {
            return .setting(name: name, value: value)
        }
        guard setting == .lifecycle, let lifecycle = Lifecycle(encoded: value) else {
            return .configure(setting, value)
        }
        return .configure(.lifecycle, lifecycle.disabled.encoded)
    }
}

extension Lifecycle {
    var disabled: Lifecycle {
        var copy = self
        for at in copy.rules.indices { copy.rules[at].isEnabled = false }
        return copy
    }
}
