/// A rare branch of the core. A mark decides nothing: it shows that a simulated run came there.
package enum CoverageMark: UInt8, CaseIterable, Sendable {
    // Disks and logs.
    case holesFilled, holesUnrecoverable, entriesDiscarded, journalRepaired, snapshotRepaired, logClosed, groupAttached
    case batchCutForLog, stateRebuilt, snapshotUnconfirmed, commandSkipped

    // Copies.
    case copyChangedSource, copyOutlastedLeader, spoolApplied, spoolAppliedWithoutJournal

    // Nodes and members.
    case diskLost, diskRestored, runBehind, copyDeleted, droppedWhileAway, takeoverAfterRestoration
    case outsiderAppoints, chunksOwedWhileCutOff

    // Requests.
    case entryAheadOfCatalog, readAsksForTimeAgain, waitForAdmission, readsOvertakenBySnapshot

    // Losses and the ledger.
    case tailCutOff, tailDamaged, writesLost, streamEndsUnderConsensus, frozenBeforeLedger

    // Upgrades.
    case versionFromLog
}

package struct CoverageMarks: Sendable {
    private var bits: UInt64 = 0

    package init() {}

    package func contains(_ mark: CoverageMark) -> Bool { self.bits & 1 << mark.rawValue != 0 }
    package mutating func formUnion(_ other: CoverageMarks) { self.bits |= other.bits }

    package mutating func reach(_ mark: CoverageMark, if isReached: Bool = true) {
        if isReached { self.bits |= 1 << mark.rawValue }
    }
}

extension NodeEvent {
    /// A branch that has an event needs no mark in its code.
    package var mark: CoverageMark? {
        switch self {
        case .holesFilled: .holesFilled
        case .holesUnrecoverable: .holesUnrecoverable
        case .entriesDiscarded: .entriesDiscarded
        case .journalRepaired: .journalRepaired
        case .snapshotRepaired: .snapshotRepaired
        case .logClosed: .logClosed
        case .appliesSpool: .spoolAppliedWithoutJournal
        case .attached: .groupAttached
        case .divergenceEnded: .stateRebuilt
        case .snapshotUnconfirmed: .snapshotUnconfirmed
        case .commandSkipped: .commandSkipped
        case .diskLost: .diskLost
        case .diskRestored: .diskRestored
        case .runBehind: .runBehind
        case .copyDeleted: .copyDeleted
        case .tailCutOff: .tailCutOff
        case .tailDamaged: .tailDamaged
        case .writesLost: .writesLost
        default: nil
        }
    }
}
