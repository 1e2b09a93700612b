/// A breach of one rule of decisions 0045, 0053, 0058 and 0071, in their order. The simulator must catch each.
package enum FailoverBug: String, CaseIterable, Sendable {
    case reportsWhileReceiving = "reports-while-receiving"
    case ignoresTimelines = "ignores-timelines"
    case reusesTimeline = "reuses-timeline"
    case restartsAsPrimary = "restarts-as-primary"
    case repliesAtOnce = "replies-at-once"
    case overlooksPrepare = "overlooks-prepare"
    case skipsUnreadableWAL = "skips-unreadable-wal"
    case readsUnconfirmed = "reads-unconfirmed"
    case joinsEarlierQuestions = "joins-earlier-questions"
    case changesQuorumAtOnce = "changes-quorum-at-once"
    case trustsHalfRewound = "trusts-half-rewound"
    case trustsRestartedCopy = "trusts-restarted-copy"
    case hidesLoss = "hides-loss"
    case deletesWhileCounted = "deletes-while-counted"
    case archivesWithLag = "archives-with-lag"
    case discardsOldVersion = "discards-old-version"

    package var explanation: String {
        switch self {
        case .reportsWhileReceiving: "a standby reports its WAL's end while it still follows the old primary"
        case .ignoresTimelines: "the greatest LSN is promoted, whatever its timeline"
        case .reusesTimeline: "the timeline of a primary that never served is given out again"
        case .restartsAsPrimary: "a crashed primary restarts as one, and shows all that is on its disk"
        case .repliesAtOnce: "a reply does not wait for the standbys"
        case .overlooksPrepare: "a reply waits for commits, but not for a transaction that was prepared"
        case .skipsUnreadableWAL: "WAL that cannot be read is taken to have no commit"
        case .readsUnconfirmed: "a reply does not wait for the term to be confirmed"
        case .joinsEarlierQuestions: "a reply leaves with the answers to questions that were asked before it"
        case .changesQuorumAtOnce: "a new quorum is recorded before it has caught up"
        case .trustsHalfRewound: "a copy whose rewind was interrupted starts and reports"
        case .trustsRestartedCopy: "the choice does not wait for copies that replay, although a witness has restarted"
        case .hidesLoss: "a copy is rewound without a report of the commits that it gives up"
        case .deletesWhileCounted: "a copy deletes itself for room before it has left the quorum"
        case .archivesWithLag: "WAL is archived as soon as a reply may leave, although the quorum may lag"
        case .discardsOldVersion: "an upgrade deletes a copy's old data as soon as the new is whole"
        }
    }
}
