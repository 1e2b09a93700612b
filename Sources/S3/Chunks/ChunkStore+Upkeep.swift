import Files
import Formats
import Logging
import NIOCore
package import Replication
import Synchronization

/// The reconciler of one space, which one task drives.
final class SpaceUpkeep: Sendable {
    let reconciler: Mutex<ChunkReconciler>
    let alarm = Alarm()
    /// A copy was found damaged since the reconciler's last step.
    let isDamaged = Atomic(false)
    /// The space's latest name, which the swap of a restore changes.
    let name = Mutex<String?>(nil)

    init(_ reconciler: ChunkReconciler) { self.reconciler = Mutex(reconciler) }
}

/// Carries out the steps of each space's `ChunkReconciler`.
extension ChunkStore {
    private static let copiesAtOnce = 4
    /// Chunks of a dropped space can still arrive from a slow writer, or be found by the scan of the disk.
    private static let sweepInterval = Duration.seconds(8)
    /// The least time between two looks at the placements.
    private static let placementInterval = Duration.milliseconds(500)
    /// The longest wait for an entry.
    static let idleInterval = Duration.seconds(60)

    package func spacesChanged() {
        // Waking a task may start a thread, which must not happen on the core loop.
        self.chunkLoop.execute { self.alarm.ring() }
    }

    package func entriesApplied() {
        self.chunkLoop.execute {
            for alarm in [self.packingAlarm, self.placementAlarm, self.roomAlarm, self.surveyAlarm] { alarm.ring() }
        }
    }

    /// Runs one task for each space, until it is cancelled.
    func keepUp() async {
        var tasks: [GroupID: Task<Void, Never>] = [:]
        var shared: [Task<Void, Never>] = []
        var seen: ContentsView?
        defer { for task in shared + tasks.values { task.cancel() } }
        while !Task.isCancelled {
            _ = self.alarm.take()
            // A change of the catalog, such as one more space, is no news for the others.
            var view = try? await self.client().view()
            view?.unarchivedSince = nil
            let hasChanged = exchange(&seen, with: view) != view
            let spaces = (try? await self.client().spaces()) ?? []
            if shared.isEmpty, !spaces.isEmpty {
                shared = [
                    Task { await self.watchPorts() }, Task { await self.keepPacking() },
                    Task { await self.watchPlacements() }, Task { await self.watchRooms() },
                    Task { await self.keepCompacting() },
                ]
            }
            for space in spaces {
                self.upkeep(of: space.group).name.withLock { $0 = space.name }
                if hasChanged { self.upkeep(of: space.group).alarm.ring() }
                guard tasks[space.group] == nil else { continue }
                tasks[space.group] = Task { await self.keepUp(space) }
                // It may have applied entries before this store knew of it.
                self.entriesApplied()
            }
            for group in Set(self.disk.groups + tasks.keys).subtracting(spaces.map(\.group)) {
                guard (try? await self.client().isDropped(group)) ?? false else { continue }
                tasks.removeValue(forKey: group)?.cancel()
                self.disk.removeAll(in: group)
                await self.reportRepairs(in: group, "a dropped space")
                self.withState { $0.spaces[group] = nil }
            }
            await self.alarm.sleep(for: Self.sweepInterval)
        }
    }

    /// Tells the core, for the ledger, whether the peers that owe an answer can be reached.
    private func watchPorts() async {
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            await withDiscardingTaskGroup { probes in
                for (node, peer) in self.withState({ $0.peers }) where peer.isOverdue {
                    probes.addTask { try? await self.client().probedChunkPort(of: node, isOpen: peer.probe()) }
                }
            }
        }
    }

    /// Wakes the reconcilers of spaces in which another node has begun a move.
    private func watchPlacements() async {
        var seen: [GroupID: UInt64] = [:]
        while (try? await Task.sleep(for: Self.placementInterval)) != nil {
            await self.placementAlarm.wait(atMost: Self.idleInterval)
            let groups = self.withState { Array($0.spaces.keys) }
            let versions = (try? await self.client().inspect(groups) { $0.placementVersion }) ?? [:]
            for (group, version) in versions where seen[group] != version {
                self.withState { $0.spaces[group]?.upkeep }?.alarm.ring()
            }
            seen = versions
        }
    }

    private func keepUp(_ space: FilesSpace) async {
        let upkeep = self.upkeep(of: space.group)
        let declaration = Task { await self.declareVolume(in: space.group) }
        defer { declaration.cancel() }
        while let pause = try? await self.reconcile(space, upkeep) {
            await upkeep.alarm.sleep(for: .nanoseconds(CommonWake.rest(atLeast: pause, from: Self.now)))
        }
    }

    func upkeep(of group: GroupID) -> SpaceUpkeep {
        self.withState { state in
            let upkeep =
                state.spaces[group]?.upkeep
                ?? SpaceUpkeep(ChunkReconciler(group, me: self.options.member, run: self.options.run))
            state.spaces[group, default: Space()].upkeep = upkeep
            return upkeep
        }
    }

    /// Runs one cycle now, for a store that does not keep up by itself.
    ///
    /// - Parameter space: the name under which incidents list its objects.
    package func lookAfter(_ group: GroupID, _ space: String) async throws -> ContentsProgress {
        let upkeep = self.upkeep(of: group)
        upkeep.alarm.ring()
        _ = try await self.reconcile(FilesSpace(name: space, group: group), upkeep)
        return upkeep.reconciler.withLock { $0.progress }
    }

    /// Takes steps until the reconciler rests, and returns for how long. Throws only when the store stops.
    private func reconcile(_ space: FilesSpace, _ upkeep: SpaceUpkeep) async throws -> Nanoseconds {
        let (client, group) = (try self.client(), space.group)
        var reported = upkeep.reconciler.withLock { $0.progress }
        while true {
            try Task.checkCancellation()
            var progress = upkeep.reconciler.withLock { $0.progress }
            progress.refusesWrites = try await self.isFull(group)
            progress.diskBytes = self.disk.usage(of: group).bytes
            let name = upkeep.name.withLock { $0 } ?? space.name
            self.log(progress, after: reported, of: name)
            reported = progress
            let hasRung = upkeep.alarm.take()
            let view = try await client.exchange(progress, of: group)
            let writer = self.withState { state in
                state.reachable = view.reachable
                state.agreedVersion = view.agreedVersion
                return state.spaces[group]?.writer ?? ChunkWriter()
            }
            let step = upkeep.reconciler.withLock { reconciler in
                if hasRung { reconciler.wake() }
                if upkeep.isDamaged.exchange(false, ordering: .relaxed) { reconciler.damaged() }
                return reconciler.next(view, writer: writer, disk: self.disk, now: Self.now)
            }
            if case .rest(let pause) = step { return pause }
            do { try await self.carryOut(step, view, in: group, upkeep) } catch {
                upkeep.reconciler.withLock { $0.failed() }
            }
            await self.reportRepairs(in: group, name)
        }
    }

    private func carryOut(
        _ step: ChunkReconciler.Step, _ view: ContentsView, in group: GroupID, _ upkeep: SpaceUpkeep
    ) async throws {
        let client = try self.client()
        switch step {
        case .ask(let query):
            if case .chunks(after: .max, _) = query { try await self.checkFiles() }
            switch try await client.ask(query, in: group) {
            case .chunks(let page):
                self.learn(page, of: group)
                // So that their room is known before the first write.
                _ = self.peers(of: group)
                upkeep.reconciler.withLock { $0.received(page, disk: self.disk) }
            case .chunkChanges(let changes): upkeep.reconciler.withLock { $0.received(changes, disk: self.disk) }
            default: throw FilesFailure.unreadable
            }
        case .send(let command):
            _ = try await client.send(command, to: group)
            upkeep.reconciler.withLock { $0.sent() }
        case .claim:
            try await self.claimWriter(in: group)
            upkeep.reconciler.withLock { $0.sent() }
        case .remove(let names): self.disk.remove(names, in: group)
        case .survey(let names, let members):
            var answers: [(member: MemberID, has: [Bool])] = []
            for peer in self.peers(of: group) where members.contains(peer.holder.member) {
                if let has = await peer.has(names, in: group) { answers.append((peer.holder.member, has)) }
            }
            upkeep.reconciler.withLock { $0.surveyed(answers, view) }
        case .fetch(let transfers):
            let outcomes = await self.copy(transfers, in: group)
            upkeep.reconciler.withLock { $0.fetched(outcomes) }
        case .rest: break
        }
    }

    private func copy(
        _ transfers: [ChunkReconciler.Transfer], in group: GroupID
    ) async -> [(name: ChunkName, outcome: ChunkReconciler.TransferOutcome)] {
        await withTaskGroup(of: (name: ChunkName, outcome: ChunkReconciler.TransferOutcome).self) { tasks in
            var outcomes: [(name: ChunkName, outcome: ChunkReconciler.TransferOutcome)] = []
            for (at, transfer) in transfers.enumerated() {
                if at >= Self.copiesAtOnce, let outcome = await tasks.next() { outcomes.append(outcome) }
                tasks.addTask { (transfer.chunk.name, await self.copy(transfer, in: group)) }
            }
            for await outcome in tasks { outcomes.append(outcome) }
            return outcomes
        }
    }

    private func copy(_ transfer: ChunkReconciler.Transfer, in group: GroupID) async -> ChunkReconciler.TransferOutcome
    {
        let (chunk, peers) = (transfer.chunk, self.peers(of: group))
        let purpose = self.disk.purpose(ofFetching: chunk.name, in: group)
        guard purpose.fits(ChunkFormat.recordBytes(Int(chunk.length)), in: self.disk.room) else { return .diskFull }
        for source in transfer.sources {
            guard let peer = peers.first(where: { $0.holder.member == source }),
                let (bytes, sums) = try? await self.client().inTurn(
                    bytes: Int(chunk.length), from: source.node, for: group,
                    {
                        try await self.fetch(
                            chunk, 0..<Int(chunk.length), in: group, from: peer, timeout: Self.bringPatience)
                    })
            else { continue }
            let outcome = await withCheckedContinuation { continuation in
                self.disk.write(chunk, bytes, sums: sums, in: group, for: purpose) {
                    continuation.resume(returning: $0)
                }
            }
            switch outcome {
            case .durable: return .durable
            case .full: return .diskFull
            case .failed: return .failed
            }
        }
        return .failed
    }

    private func log(_ progress: ContentsProgress, after old: ContentsProgress, of space: String) {
        if progress.lost > old.lost {
            self.logger.error(
                "chunks are lost: no node has them; `kintsugi files check` lists the files",
                metadata: ["space": "\(space)", "chunks": "\(progress.lost)"])
        }
        if progress.isDiskFull, !old.isDiskFull {
            self.logger.error(
                "the disk is full: missing chunks cannot be stored",
                metadata: ["space": "\(space)", "chunks": "\(progress.missing)"])
        }
        if progress.total == 0, old.total > 0 {
            self.logger.notice("chunks recovered", metadata: ["space": "\(space)", "chunks": "\(old.total)"])
        }
    }
}
