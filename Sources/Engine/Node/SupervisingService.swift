package import AdminAPI
package import Archiving
package import Catalog
import Formats
import Journal
package import NodeCore
package import Replication
import Synchronization

/// The service of spaces whose data another program keeps. It has their strategy, copies and primary in its own state machine,
/// so the node passes requests about them on. Their groups run `consensus` on every node.
package protocol SupervisingService: RunningService {
    /// Why such a space cannot be created.
    func refusal(toCreate name: String, _ settings: SpaceSettings) -> String?
    /// Sets up a space whose group is new, or changes one. Completes with nil on success.
    func configure(_ space: GroupID, _ settings: SpaceSettings, isNew: Bool, _ done: @escaping (AdminError?) -> Void)
    /// With which a restore would create it. Empty while they are not known.
    func settings(of space: GroupID) -> SpaceSettings
    func transfer(_ space: GroupID, to node: Int?) -> Result<AdminResponse, AdminError>
    func copy(of space: GroupID) -> SpaceCopy
    /// Why the space must not continue from this node's copy. The nodes in `compared` have answered the operator.
    func refusal(toRecover space: GroupID, compared: [Int]) -> String?
    func recover(_ space: GroupID, _ completion: @escaping AdminCompletion)
    /// Has that node's copy cloned again. Completes with nil once that is decided.
    func rebuild(_ space: GroupID, on node: Int, _ done: @escaping (AdminError?) -> Void)
    /// Completes with nil once the upgrade has begun.
    func upgrade(_ space: GroupID, to version: Int, isDryRun: Bool, _ done: @escaping (AdminError?) -> Void)
    func amend(_ info: inout SpaceInfo, of space: GroupID)
    func amend(_ status: inout ScrubStatus, startsPass: Bool)
    /// Returns why the node's copies cannot move, if so.
    func amend(_ plan: inout NodeChangePlan, without node: Int, successor: Int?) -> String?
    /// Gives the archive the WAL of the spaces whose primary is here. Completes within two seconds.
    func answer(_ questions: [StreamQuestion], _ completion: @escaping ([StreamAnswer]) -> Void)
    /// The same for where that WAL ends. Completes within a quarter of a second.
    func findEnds(of streams: [StreamID], _ completion: @escaping ([StreamEnd]) -> Void)
    /// Keeps clients' requests from the primaries that are here.
    func hold(_ hold: WriteHold)
    /// Returns the streams that were held throughout.
    func release(_ token: UInt64) -> [StreamID]
    /// Whether this node would relay the space's sessions to a port that it cannot reach. Embedded databases use that port too.
    func cannotRelay(_ space: GroupID) -> Bool

    /// Gives up its primaries, while the node still serves.
    func prepareToStop(_ done: @escaping () -> Void)
    /// Returns when the other program has left the data directory.
    func stop()
}

extension Runtime {
    var supervisor: (any SupervisingService)? { self.service(where: \.isSupervised) as? any SupervisingService }
}

extension ServiceHost {
    package var directory: any SpaceDirectory { self.node }

    /// The disk is busy for the supervised program, and transfers at a sound rate. So the journal's sync under way is not
    /// stuck, and its age begins again.
    package func excuseSync() {
        let began = self.node.journal.oldestUnfinishedSync.load(ordering: .relaxed)
        guard began > 0 else { return }
        _ = self.node.journal.oldestUnfinishedSync.compareExchange(
            expected: began, desired: Clock.now.nanoseconds, ordering: .relaxed)
    }

    package var reachesMajority: Bool { self.node.core.reachesMajority }
    /// Without spares.
    package var voters: [NodeID] { self.node.core.nodes.map(\.node) }

    /// Of a space that a restore is building: the name that it will have.
    package func lastingName(of group: GroupID) -> String? { self.node.core.space(of: group)?.lastingName }

    package func supervise(_ group: GroupID, as space: SupervisedSpace?) { self.input.book.supervise(group, as: space) }

    package func copyFailed(_ cause: Incident.Cause, window: Nanoseconds) {
        self.input.book.damaged(cause, window: window)
    }

    /// Adds a line to the open incident.
    package func noteOnCopy(_ cause: Incident.Cause, action: String) {
        self.input.book.repaired(cause, bytes: 0, action: action)
    }

    package func copyRepaired(_ cause: Incident.Cause) { self.input.book.repairedAll(cause) }

    /// A request that does not pass through the core is waiting for the service. The times are of `monotonicNow`.
    package func noteWaiting(for group: GroupID, since: Instant) {
        self.input.desk.service.waited(in: group, since: Self.coreTime(since))
    }

    /// Such a request has taken long, or has failed.
    package func noteRequest(to group: GroupID, since: Instant, until: Instant, hasFailed: Bool) {
        self.input.desk.service.relayed(
            in: group, since: Self.coreTime(since), until: Self.coreTime(until), hasFailed: hasFailed)
    }

    /// A login has found no server.
    package func noteFailedLogin(to group: GroupID, since: Instant) {
        self.noteWaiting(for: group, since: since)
        self.node.noteRefusal(in: group)
    }

    private static func coreTime(_ time: Instant) -> Instant { time + (Clock.now - Clock.monotonic) }

    private var input: NodeCore {
        self.node.begin()
        self.node.scheduleTurn()
        return self.node.core
    }
}
