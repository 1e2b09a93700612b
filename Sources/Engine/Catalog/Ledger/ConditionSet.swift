package import Replication

/// Something that is wrong now.
package struct Symptom: Sendable {
    let subject: NodeID
    let run: Run
    package let cause: Incident.Cause
    /// For how long it may have gone unnoticed.
    let window: Nanoseconds
    /// It is a condition only once it has lasted so long.
    let confirmation: Nanoseconds

    package init(
        _ cause: Incident.Cause, of subject: NodeID, run: Run, window: Nanoseconds = 0, confirmation: Nanoseconds = 0
    ) {
        self.cause = cause
        self.subject = subject
        self.run = run
        self.window = window
        self.confirmation = confirmation
    }

    /// Whether the symptom shows that the condition still lasts. A fault of data outlasts a restart. A peer that has not
    /// connected yet is still away for whatever reason it went.
    fileprivate func sustains(_ condition: NodeCondition) -> Bool {
        guard self.subject == condition.subject else { return false }
        if self.cause == .absent { return condition.cause.kind == .node }
        return self.cause == condition.cause && (self.run == condition.run || self.cause.kind == .data)
    }
}

/// Turns what one node finds wrong from moment to moment into conditions. Each is followed by itself, so none can hide another.
package struct ConditionSet: Sendable {
    private struct Followed {
        var fact: NodeCondition
        /// Nil if an earlier run detected it.
        let detected: Instant?
        var isConfirmed = true
        /// When the symptom was first found gone, and the condition's age at that time.
        var gone: (since: Instant, age: Nanoseconds)?
        /// The condition's age when its subject was in full service. It enters the fact only after `calm`.
        var back: Nanoseconds?

        func age(_ now: Reading) -> Nanoseconds {
            self.detected.map { now.instant - $0 } ?? now.wall.since(self.fact.time)
        }
    }

    /// The one rule against flapping: a symptom that returns within this time has not ended.
    package static let calm = Nanoseconds.milliseconds(700)

    private let me: NodeID
    private let run: Run
    private var lastNumber: UInt64
    private var followed: [Followed] = []

    package init(me: NodeID, run: Run) {
        self.me = me
        self.run = run
        // Earlier releases read the run from the number.
        self.lastNumber = run << 20
    }

    package var isEmpty: Bool { self.followed.isEmpty }
    package var hasUnconfirmed: Bool { self.followed.contains { !$0.isConfirmed } }

    /// Of the conditions from which the node has not recovered.
    package func causes(of node: NodeID) -> [Incident.Cause] {
        self.followed.filter { $0.fact.subject == node && $0.back == nil }.map(\.fact.cause)
    }

    /// Follows to its end what an earlier run, or a node that is gone, has begun.
    package mutating func resume(_ condition: NodeCondition) {
        // A condition that is followed twice would be reported with two different ends.
        guard !condition.isOver, !self.followed.contains(where: { $0.fact.key == condition.key }) else { return }
        self.followed.append(Followed(fact: condition, detected: nil))
        self.followed[self.followed.count - 1].fact.isResumed = true
    }

    /// Dates a symptom exactly, or notes one that is over before the next `update`. Returns whether it is new.
    @discardableResult
    package mutating func notice(_ symptom: Symptom, since: Instant? = nil, now: Reading) -> Bool {
        if let at = self.followed.lastIndex(where: { $0.fact.ceased == nil && symptom.sustains($0.fact) }) {
            if self.followed[at].gone != nil, self.followed[at].detected != nil { self.followed[at].fact.count += 1 }
            self.followed[at].gone = nil
            self.followed[at].back = nil
            if self.followed[at].age(now) >= symptom.confirmation { self.followed[at].isConfirmed = true }
            return false
        }
        self.lastNumber += 1
        let key = FactKey(time: now.wall(at: since ?? now.instant), observer: self.me, number: self.lastNumber)
        let fact = NodeCondition(
            key: key, observerRun: self.run, subject: symptom.subject, run: symptom.run, cause: symptom.cause,
            window: symptom.window)
        self.followed.append(
            Followed(fact: fact, detected: since ?? now.instant, isConfirmed: symptom.confirmation == 0))
        // The list is bounded, so the oldest condition makes room.
        if self.followed.count > FactSet.maxConditions { self.followed.removeFirst() }
        return true
    }

    /// Adds to what was done about a fault, by default of this node. Actions beyond the limits are left out.
    package mutating func note(_ cause: Incident.Cause, of node: NodeID? = nil, bytes: Int, action: String) {
        let subject = node ?? self.me
        guard let at = self.followed.lastIndex(where: { $0.fact.subject == subject && $0.fact.cause == cause }) else {
            return
        }
        self.followed[at].fact.bytesRepaired += UInt64(bytes)
        guard self.followed[at].fact.actions.count < NodeCondition.maxActions,
            action.utf8.count <= NodeCondition.maxActionBytes
        else { return }
        self.followed[at].fact.actions.append(action)
    }

    /// Ends the conditions whose symptoms have gone. Returns all conditions as they stand, and forgets those that are over.
    ///
    /// - Parameters:
    ///   - wrong: all symptoms, which `notice` has been given.
    ///   - knowsOwnState: false while a start may yet find again what an earlier run had found.
    ///   - isBack: whether a condition's subject is in full service.
    package mutating func update(
        wrong: [Symptom], now: Reading, knowsOwnState: Bool, isBack: (NodeCondition) -> Bool,
        rate: () -> Incident.Sample
    ) -> [NodeCondition] {
        var facts: [NodeCondition] = []
        self.followed = self.followed.compactMap { [me] before in
            var next = before
            let age = next.age(now)
            if next.fact.ceased != nil || !wrong.contains(where: { $0.sustains(before.fact) }) {
                // A symptom that went before it was confirmed has never been a condition.
                guard next.isConfirmed else { return nil }
                let gone = next.gone ?? (now.instant, age)
                next.gone = gone
                if next.back == nil, isBack(next.fact) { next.back = age }
                let mayRecur =
                    next.fact.isResumed && next.fact.subject == me && next.fact.cause.kind == .data && !knowsOwnState
                if now.instant - gone.since >= Self.calm, !mayRecur {
                    next.fact.ceased = next.fact.ceased ?? gone.age
                    next.fact.back = next.back
                }
            }
            next.fact.rates.sample(at: age, isWatched: next.detected != nil, isOver: next.fact.isOver, rate)
            if next.isConfirmed { facts.append(next.fact) }
            return next.fact.isOver ? nil : next
        }
        return facts
    }
}
