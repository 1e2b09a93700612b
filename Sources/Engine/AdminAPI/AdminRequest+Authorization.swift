/// Who may make a request.
package enum AdminRequirement: Equatable, Sendable {
    /// It shows the cluster's health and the names and sizes of spaces, but no data.
    case anyUser
    case reader(space: String)
    case spaceAdministrator(space: String)
    case administrator
}

extension AdminRequest {
    package var requirement: AdminRequirement {
        switch self {
        case .status, .report, .reports, .incidents, .latestIncidents, .scrub(now: false), .space(.list), .space(.find),
            .node(.list),
            .files(.usage):
            .anyUser
        case .backup, .space(.swap), .space(.convert), .space(.protect): .administrator
        case .authority(let request): request == .show ? .anyUser : .administrator
        case .balance(let mode): mode == nil ? .anyUser : .administrator
        // A user gets the key of the password that it logged in with.
        case .files(.environment): .anyUser
        case .space(.copy(let space)), .files(.listSnapshots(let space)): .reader(space: space)
        // These reach beyond the space: they load code, and take the machine's memory.
        case .space(.alter(_, let settings)) where settings.hasPostgresOptions: .administrator
        case .space(.alter(let space, _)), .files(.check(let space)), .files(.takeSnapshot(let space, _)),
            .files(.dropSnapshot(let space, _)):
            .spaceAdministrator(space: space)
        case .scrub(now: true), .resume, .transfer, .space(.create), .space(.drop), .space(.forceDrop),
            .space(.recover), .space(.rebuild), .space(.upgrade), .space(.skip), .space(.retry), .unban, .node(.add),
            .node(.change), .quarantine, .files(.listKeys), .files(.createKey), .files(.dropKey), .user, .rotateKey,
            .audit:
            .administrator
        }
    }

    /// Whether it changes something, or shows a secret or a value.
    package var isAudited: Bool {
        switch self {
        case .status, .report, .reports, .incidents, .latestIncidents, .scrub(now: false), .audit, .space(.list),
            .space(.find),
            .space(.copy),
            .node(.list), .quarantine(.list), .files(.usage), .files(.check), .files(.listKeys), .files(.listSnapshots),
            .user(.list):
            false
        case .node(.change(_, _, let isDryRun)), .quarantine(.replay(_, let isDryRun)): !isDryRun
        case .backup(.spaces), .backup(.allSpaces), .backup(.status), .backup(.report), .backup(.archive),
            .backup(.flush), .backup(.note(.gap, _)):
            false
        case .backup(.schedule), .backup(.note(.restored, _)), .space(.swap), .space(.convert), .space(.protect): true
        case .authority(let request): request != .show
        case .balance(let mode): mode != nil
        case .scrub(now: true), .resume, .transfer, .rotateKey, .space(.create), .space(.alter), .space(.drop),
            .space(.forceDrop),
            .space(.recover), .space(.rebuild), .space(.upgrade), .space(.skip), .space(.retry), .unban, .node(.add),
            .quarantine(.show), .quarantine(.drop),
            .files(.environment),
            .files(.createKey), .files(.dropKey), .files(.takeSnapshot), .files(.dropSnapshot), .user:
            true
        }
    }

    /// The request for the audit log, without secrets.
    package var auditText: String {
        let words: [String] =
            switch self {
            case .user(let request): ["USER"] + request.publicWords
            case .backup(.schedule(let status, _)): ["BACKUP", "SCHEDULE", status.schedule?.target ?? "OFF"]
            case .backup(.report): ["BACKUP", "REPORT"]
            case .backup(.archive): ["BACKUP", "ARCHIVE"]
            // An access key has 20 characters. A longer word may be the secret key, given by mistake.
            case .files(.dropKey(let id)) where id.utf8.count > 20: ["FILES", "KEY", "DROP"]
            default: self.words
            }
        return words.joined(separator: " ")
    }
}
