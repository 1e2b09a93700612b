import Catalog
package import Replication

/// A space changes its strategy while it is used. The catalog has the wish, and the group's leader carries it out:
///
/// 1. It takes no more writes. Where voters give out the terms, now or from then on, it seals the log (`Replica+Seal`).
/// 2. When all members have the whole log on disk it asks for the change, and waits for the answer.
/// 3. The catalog has it lead on, by the other strategy.
///
/// So a planned change loses nothing, whatever the strategy. Where somebody is away or slow writes go on, and it is tried again.
extension NodeCore {
    private var longestHold: Nanoseconds { .milliseconds(500) + 4 * self.roundTrip + 4 * self.syncTime }
    private static let pauseBetweenTrials = Nanoseconds.seconds(1)

    func considerStrategy(of group: Group, _ record: GroupRecord) {
        let votes = !record.strategy.isAppointed
        guard let space = self.catalog.spaces[group.id], !group.replica.isTransferring else { return }
        if group.replica.isSealed, !group.replica.hasSealed(record.version) {
            // Whoever sealed it may have asked for the change already: the catalog decides, by what comes first.
            return self.request(.unseal, of: group, record)
        }
        guard space.strategy != record.strategy else {
            // The wish was taken back.
            if group.replica.isHandingOver { self.goOn(group) }
            return
        }
        if !group.replica.holdsProposals {
            guard self.now >= group.conversion.pausedUntil, self.mayConvert(group, record) else { return }
            group.conversion.heldSince = self.now
        }
        // Each acknowledgement may be the last one.
        self.controller.requestReview()
        group.replica.isHandingOver = true
        if votes || !space.strategy.isAppointed, !group.replica.hasSealed(record.version) {
            let isSealed = group.replica.seal(
                record.version, registerVersion: self.roster(of: group).version, wall: self.time(of: group),
                into: &group.effects
            )
            group.replica.isHandingOver = isSealed
            self.effects.wantsTurn = true
        } else if group.replica.isHadByAll {
            let end = GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm)
            self.request(
                .convert(space.strategy, self.present, end, group.replica.membership), of: group, record)
        } else if self.now - group.conversion.heldSince >= self.longestHold {
            group.conversion.pausedUntil = self.now + Self.pauseBetweenTrials
            if votes { self.request(.unseal, of: group, record) } else { self.goOn(group) }
        }
    }

    private func goOn(_ group: Group) {
        group.replica.isHandingOver = false
        self.effects.wantsTurn = true
    }

    /// A node whose copy is away: another strategy has to wait for it, as it may come back with more of the log than the others.
    package func missingCopy(of id: GroupID) -> NodeID? {
        let members = self.members(of: id)
        return (members.voters + members.learners).first { self.isAway($0) }?.node
    }

    /// Whether all copies of a space are in sync, as the catalog demands for a change of strategy.
    package func areCopiesInSync(of name: String) -> Bool {
        let parts = self.catalog.spaces[name].map(self.parts) ?? []
        return parts.allSatisfy { self.catalog.records[$0.group.id]?.isComplete(agreed: self.catalog.version) ?? true }
    }

    /// All members are there, and nearly abreast.
    private func mayConvert(_ group: Group, _ record: GroupRecord) -> Bool {
        let members = group.replica.membership
        return record.isComplete(agreed: self.catalog.version) && group.replica.hasCommittedInTerm
            && !group.replica.isMembershipChanging
            && (members.voters + members.learners).allSatisfy { member in
                (member == self.configuration.me || !self.isGone(member))
                    && group.replica.matchIndex(of: member) + Self.admissionLag >= group.replica.lastIndex
            }
    }
}
