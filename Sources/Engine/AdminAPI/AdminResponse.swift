/// The answer to an `AdminRequest`. A client knows what it asked, and decodes that type with `AdminJSON.decode`.
package enum AdminResponse: Equatable, Sendable {
    case status(NodeStatus)
    case report(NodeReport)
    /// A `ReportList`. The peers' are encoded by them.
    case reports(own: NodeReport, peers: [[UInt8]])
    case scrub(ScrubStatus)
    case resumed(ResumeOutcome)
    case transfer(TransferOutcome)
    case balance(BalanceStatus)
    case spaces(SpaceList)
    case spaceCopy(SpaceCopy)
    case spaceRecovered(SpaceRecovery)
    /// The command that is to be skipped, or tried again.
    case halted(HaltedCommand)
    case liftedBans(LiftedBans)
    case nodes(NodeList)
    case nodePlan(NodePlan)
    /// The file that a new node starts from. It is text, not JSON, and holds the cluster's secrets.
    case joinFile(String)
    /// A list of incidents, encoded by the catalog.
    case incidents(json: [UInt8])
    /// A `QuarantineList`, encoded by the catalog.
    case quarantine(json: [UInt8])
    case quarantineContents(QuarantineContents)
    case replayed(ReplayOutcome)
    case quarantineDropped(QuarantineDrop)
    case filesEnvironment(FilesEnvironment)
    case filesUsage(FilesUsage)
    case fileCopies(FileCopies)
    case accessKeys(AccessKeyList)
    case accessKey(AccessKeyInfo)
    case snapshots(FilesSnapshotList)
    case snapshot(FilesSnapshotInfo)
    case users(UserList)
    case userSecrets(UserSecrets)
    case userExport(UserExport)
    case keyRotation(KeyRotation)
    case authority(AuthorityInfo)
    case audit(AuditList)
    case definitions([SpaceDefinition])
    case backupStatus(BackupStatus)
    /// The reply to an `ArchiveRequest`.
    case archive([UInt8])

    /// What a client receives.
    package var body: [UInt8] {
        switch self {
        case .status(let value): AdminJSON.encode(value)
        case .report(let value): AdminJSON.encode(value)
        case .reports(let own, let peers):
            Self.object(withList: "reports", of: [AdminJSON.encode(own)] + peers)
        case .scrub(let value): AdminJSON.encode(value)
        case .resumed(let value): AdminJSON.encode(value)
        case .transfer(let value): AdminJSON.encode(value)
        case .balance(let value): AdminJSON.encode(value)
        case .spaces(let value): AdminJSON.encode(value)
        case .spaceCopy(let value): AdminJSON.encode(value)
        case .spaceRecovered(let value): AdminJSON.encode(value)
        case .halted(let value): AdminJSON.encode(value)
        case .liftedBans(let value): AdminJSON.encode(value)
        case .nodes(let value): AdminJSON.encode(value)
        case .nodePlan(let value): AdminJSON.encode(value)
        case .joinFile(let text): Array(text.utf8)
        case .incidents(let json), .quarantine(let json): json
        case .archive(let bytes): bytes
        case .quarantineContents(let value): AdminJSON.encode(value)
        case .replayed(let value): AdminJSON.encode(value)
        case .quarantineDropped(let value): AdminJSON.encode(value)
        case .filesEnvironment(let value): AdminJSON.encode(value)
        case .filesUsage(let value): AdminJSON.encode(value)
        case .fileCopies(let value): AdminJSON.encode(value)
        case .accessKeys(let value): AdminJSON.encode(value)
        case .accessKey(let value): AdminJSON.encode(value)
        case .snapshots(let value): AdminJSON.encode(value)
        case .snapshot(let value): AdminJSON.encode(value)
        case .users(let value): AdminJSON.encode(value)
        case .userSecrets(let value): AdminJSON.encode(value)
        case .userExport(let value): AdminJSON.encode(value)
        case .keyRotation(let value): AdminJSON.encode(value)
        case .authority(let value): AdminJSON.encode(value)
        case .audit(let value): AdminJSON.encode(value)
        case .definitions(let value): AdminJSON.encode(value)
        case .backupStatus(let value): AdminJSON.encode(value)
        }
    }

    /// Whether `body` may take long enough to delay other clients, and so belongs off the core loop.
    package var isSlowToEncode: Bool {
        switch self {
        case .status(let status): status.groups.count + (status.spaces?.count ?? 0) > Self.maxQuickRows
        case .spaces(let list): list.spaces.count > Self.maxQuickRows
        case .nodes(let list): list.nodes.count > Self.maxQuickRows
        case .users(let list): list.users.count > Self.maxQuickRows
        case .userExport, .audit, .definitions, .balance: true
        case .userSecrets, .keyRotation, .authority, .backupStatus, .archive: false
        case .report, .reports, .quarantineContents, .filesUsage, .fileCopies, .accessKeys, .snapshots: true
        case .scrub, .resumed, .transfer, .spaceCopy, .spaceRecovered, .nodePlan, .joinFile, .incidents, .quarantine,
            .replayed, .quarantineDropped, .filesEnvironment, .accessKey, .snapshot, .halted, .liftedBans:
            false
        }
    }

    private static let maxQuickRows = 16

    private static func object(withList name: String, of items: [[UInt8]]) -> [UInt8] {
        var json = Array("{\"\(name)\":[".utf8)
        json += items.joined(separator: ",".utf8)
        json += "]}".utf8
        return json
    }
}
