/// A section of the manual that says how to deal with a problem. The raw value is the section's heading.
enum Runbook: String, CaseIterable {
    case replaceDisk = "Replace a disk"
    case reinstallHost = "Reinstall a host"
    case replaceMachine = "Replace a machine"
    case fullDisk = "A disk is full"
    case troubleshooting = "Troubleshooting"
    case lostMajority = "A majority is lost"
    case lostReplicas = "One space has lost its replicas"
    case diskSnapshots = "Restore from disk snapshots"
    case schedule = "Schedule"
    case lostSite = "The site is gone"
    case crashingWrite = "A write that crashes its replicas"
    case lackOfMemory = "A write for which memory runs out"
    case refusedRequest = "A request that is refused"
    case damagedFiles = "Checking and repairing"
    case quarantine = "Quarantine"
    case quotas = "Eviction and quotas"
    case certificates = "TLS for clients"
    case changeStreams = "Change streams"
    case floatingAddress = "A floating address"

    /// The page that has the section.
    var page: String {
        switch self {
        case .replaceDisk, .reinstallHost, .replaceMachine: "docs/operating/cluster.md"
        case .fullDisk, .troubleshooting: "docs/operating/monitoring.md"
        case .lostMajority, .lostReplicas, .diskSnapshots, .schedule: "docs/operating/backup.md"
        case .lostSite: "docs/operating/archive.md"
        case .crashingWrite, .lackOfMemory, .refusedRequest: "docs/operating/crashes.md"
        case .damagedFiles: "docs/files.md"
        case .quarantine: "docs/concepts.md"
        case .quotas: "docs/operating/memory.md"
        case .certificates: "docs/operating/security.md"
        case .changeStreams: "docs/postgres.md"
        case .floatingAddress: "docs/clients.md"
        }
    }
}

extension Summary.Answer {
    /// Advice that ends by naming its runbook, if the manual has one.
    init(title: String, detail: String, command: String? = nil, runbook: Runbook?) {
        let reference = runbook.map { " See \"\($0.rawValue)\" in \($0.page)." } ?? ""
        self.init(title: title, detail: detail + reference, command: command)
    }
}
