import Formats
package import Replication

/// Whether a request is accepted, waits or is refused. The policy is the same for every protocol and for the library.
extension NodeCore {
    /// Takes one command in canonical form. Its reply comes in `effects.replies`, for each client in the order of
    /// submission. O(bytes).
    ///
    /// - Parameter mayWait: if there is no room, the request is queued for up to `requestTimeout` instead of being refused.
    @discardableResult
    package func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from client: ClientID, to id: GroupID = .default,
        mayWait: Bool = false
    ) throws(Refusal) -> Admission {
        guard let group = self.table.entrance(id) else { throw .unknownGroup }
        // A client has at most one request in the queue. A second one could overtake it.
        guard self.desk.admission.isEmpty || !self.desk.admission.contains(client) else { throw .busy }
        let lane = AdmissionQueue.Lane(group: id, kind: kind)
        do throws(Refusal) {
            try self.check(kind, command, in: group)
            // A request that can wait must not overtake those that are already queued.
            if !self.desk.admission.isEmpty, mayWait, self.desk.admission.first(in: lane) != nil { throw .busy }
        } catch {
            guard mayWait, error.isLackOfRoom, self.desk.admission.hasRoom(for: command.count) else {
                self.note(error, of: client, in: group)
                throw error
            }
            let deadline = self.now + self.configuration.requestTimeout
            self.desk.admission.append(.init(client: client, lane: lane, command: Array(command), deadline: deadline))
            return .queued
        }
        self.desk.accept(kind, command, from: client, in: group)
        return .accepted
    }

    /// Takes back a queued request, without a reply. False if it has already left the queue.
    package func withdraw(_ client: ClientID) -> Bool { self.desk.admission.remove(client) }

    /// Runs in each turn, after the groups have made what room they can.
    func admitQueued() {
        guard !self.desk.admission.isEmpty else { return }
        for lane in self.desk.admission.lanes {
            while let request = self.desk.admission.first(in: lane),
                request.command.withUnsafeBytes({ self.settle(request, $0) })
            {
                self.desk.admission.remove(request.client)
            }
        }
    }

    /// Admits or refuses a queued request. False if it has to wait longer.
    private func settle(_ request: AdmissionQueue.Request, _ command: UnsafeRawBufferPointer) -> Bool {
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        let isOverdue = self.now >= request.deadline
        do throws(Refusal) {
            guard let group = self.table.entrance(request.lane.group) else { throw .unknownGroup }
            try self.check(request.lane.kind, command, in: group)
            // An overdue request is refused even if there is room now. This node may have been frozen, and the client
            // may have gone on at another node, whose newer writes this request would overwrite.
            guard !isOverdue else { throw .busy }
            self.desk.reply(nothing, to: request.client, .admitted)
            self.desk.accept(request.lane.kind, command, from: request.client, in: group)
            self.desk.service.admitted(
                at: group,
                arrival: Instant(nanoseconds: request.deadline.nanoseconds - self.configuration.requestTimeout))
            self.effects.wantsTurn = true
        } catch {
            if error.isLackOfRoom, !isOverdue, !self.turn.isStopping { return false }
            if let group = self.table.entrance(request.lane.group) {
                self.note(error, of: request.client, in: group, isOverdue: isOverdue)
            }
            self.desk.reply(nothing, to: request.client, .refused(error))
        }
        return true
    }

    /// Counts a refusal against the service's health. A client's mistake does not count, and neither does a window that
    /// is full for a moment.
    private func note(_ refusal: Refusal, of client: ClientID, in group: Entrance, isOverdue: Bool = false) {
        let service = self.desk.service
        guard !isOverdue else { return service.failed(client, in: group.id) }
        switch refusal {
        case .logFull, .tooFewCopies, .diverged: service.failed(client, in: group.id)
        case .disksFull where group.diskQuota == nil || self.disks.lacksDisks(group):
            service.failed(client, in: group.id)
        case .disksFull, .outOfMemory: service.limited(client, in: group.id)
        case .malformed, .tooLarge, .busy, .unknownGroup: break
        }
    }

    private func check(_ kind: RequestKind, _ command: UnsafeRawBufferPointer, in group: Entrance) throws(Refusal) {
        // A state that is in doubt or has halted will not answer soon, so the client is told at once.
        if let copy = group.copy, copy.divergence?.isStuck == true || copy.halt != nil { throw .diverged }
        switch kind {
        case .write:
            guard command.count <= self.configuration.maxCommandBytes else { throw .tooLarge }
            // Commands that free room are still taken, or a full disk could never be emptied.
            guard !self.disks.lacksDisks(group) || group.machine.freesDisk(command) else { throw .disksFull }
            guard !self.state.logLimit.refusesWrites(group) else { throw .logFull }
            guard !self.disks.lacksCopies(group) else { throw .tooFewCopies }
            // Held requests count too, or a long pipeline could fill the node's memory.
            guard
                group.origin.outstandingCommands + self.desk.clients.held.count
                    < self.configuration.maxOutstandingCommands,
                group.origin.outstandingBytes + self.desk.clients.held.bytes < self.configuration.maxOutstandingBytes
            else { throw .busy }
            try self.disks.checkDisks(for: command, in: group)
            try self.memory.checkMemory(for: command, in: group)
        case .read, .wait:
            guard group.reads.count + self.desk.clients.held.count < self.configuration.maxWaitingReads,
                group.reads.byteCount + self.desk.clients.held.bytes < self.configuration.maxOutstandingBytes
            else { throw .busy }
        }
    }

    /// Submits a WAIT. It is answered with a count once `replicas` nodes, besides the first, hold the client's earlier
    /// writes durably, or at the timeout with as many as do. A timeout of 0 means no limit.
    package func wait(
        replicas: Int, timeoutMilliseconds: UInt64, from client: ClientID, in group: GroupID = .default
    ) throws(Refusal) {
        let outcome = Self.waitRequest(replicas: replicas, timeoutMilliseconds: timeoutMilliseconds).withUnsafeBytes {
            bytes in
            Result { () throws(Refusal) in try self.submit(.wait, command: bytes, from: client, to: group) }
        }
        _ = try outcome.get()
    }

    /// The command of a request of the kind `wait`.
    package static func waitRequest(replicas: Int, timeoutMilliseconds: UInt64) -> [UInt8] {
        var request: [UInt8] = []
        request.append(littleEndian: UInt64(max(0, replicas)))
        request.append(littleEndian: timeoutMilliseconds)
        return request
    }
}

extension Refusal {
    /// Whether the refusal usually ends within moments, so that the request is worth queueing.
    fileprivate var isLackOfRoom: Bool { self == .busy || self == .logFull }
}
