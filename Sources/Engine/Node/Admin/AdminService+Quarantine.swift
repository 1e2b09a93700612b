import AdminAPI
import Catalog
import Formats
import Journal
import NIOCore
import NodeCore
import Replication

/// Writes that a change of primary truncated. The catalog lists them, but only nodes that keep their files can show or replay them.
extension AdminService {
    func handle(_ request: QuarantineRequest, _ completion: @escaping AdminCompletion) {
        do throws(AdminError) {
            switch request {
            case .list: completion(.success(.quarantine(json: self.core.tails.tailsJSON())))
            case .show(let id): try self.show(id, completion)
            case .replay(let id, let isDryRun): try self.replay(id, isDryRun: isDryRun, completion)
            case .drop(let id):
                let item = try self.item(id)
                self.record(.dropped(item.number), then: .quarantineDropped(QuarantineDrop(dropped: id)), completion)
            }
        } catch {
            completion(.failure(error))
        }
    }

    private func item(_ id: String) throws(AdminError) -> TailLedger.Item {
        guard id.hasPrefix("q-"), let number = UInt64(id.dropFirst(2)) else { throw QuarantineRequest.usage }
        guard let item = self.core.tails.tail(number) else {
            throw .refused("there is no \(id): `kintsugi quarantine list` shows the items")
        }
        return item
    }

    private func service(for item: TailLedger.Item) throws(AdminError) -> any RunningService {
        // A dropped space is no longer in the catalog, and its writes are taken for a cache's.
        let kind = self.core.spaces.first { $0.group.id == item.group }?.kind ?? .standard
        guard let service = self.node.service(for: kind) else { throw .refused("this node does not serve that space") }
        return service
    }

    private func show(_ id: String, _ completion: @escaping AdminCompletion) throws(AdminError) {
        let item = try self.item(id)
        let service = try self.service(for: item)
        self.readEntries(of: item, orFail: completion) { entries in
            let writes = self.core.tails.lostWrites(of: item, in: entries).flatMap { entry, command in
                service.describe(command.bytes).map {
                    QuarantineContents.Write(at: timestamp(entry.time), node: command.origin.number, command: $0)
                }
            }
            completion(.success(.quarantineContents(QuarantineContents(id: id, writes: writes))))
        }
    }

    private func replay(_ id: String, isDryRun: Bool, _ completion: @escaping AdminCompletion) throws(AdminError) {
        let item = try self.item(id)
        let service = try self.service(for: item)
        if self.core.space(of: item.group)?.rules.hasLocalSessions == true, !self.core.answersFromCopy(item.group) {
            throw AdminError(.elsewhere, "only a node with a copy of the database can replay these writes")
        }
        if item.isReplayed, !isDryRun { throw .refused("the writes of \(id) were replayed already") }
        self.readEntries(of: item, orFail: completion) { entries in
            // Numbers of items recur in a cluster that imports the database.
            let batch = "\(id) of \(timestamp(entries.first?.time ?? WallTime(nanoseconds: 0)))"
            let writes = QuarantinedWrites(
                commands: self.core.tails.lostWrites(of: item, in: entries).map(\.command.bytes), group: item.group,
                space: self.node.name(of: item.group), after: self.core.tails.lastIndex(before: item, of: entries),
                batch: batch, isDryRun: isDryRun)
            service.replay(writes) { result in
                switch result {
                case .failure(let refusal): completion(.failure(AdminError(refusal)))
                case .success(let outcome) where isDryRun: completion(.success(.replayed(outcome)))
                case .success(let outcome): self.record(.replayed(item.number), then: .replayed(outcome), completion)
                }
            }
        }
    }

    /// Reads all of the item's files, which are stretches of one primary's log.
    private func readEntries(
        of item: TailLedger.Item, orFail completion: @escaping AdminCompletion,
        _ body: @escaping ([Quarantine.Record]) -> Void
    ) {
        let kept = self.core.tails.keptTails
        let names = Set(item.files.map(\.name)).filter(kept.contains).sorted()
        let lacking = self.core.tails.lackingTails.filter(item.files.contains)
        // A node that answers has a file that this one is still fetching.
        guard !names.isEmpty, !lacking.contains(where: { self.core.isUp($0.node) }) else {
            return completion(.failure(self.referral(for: item)))
        }
        func finish(_ files: [(String, Result<[Quarantine.Record], any Error>)]) {
            var entries: [Quarantine.Record] = []
            for (name, file) in files {
                do { entries += try file.get() } catch {
                    self.node.begin()
                    self.node.scheduleTurn()
                    self.core.state.scrub.rotten(.tail(name: name, reason: "\(error)"), window: 0)
                    return completion(.failure(self.referral(for: item)))
                }
            }
            body(entries.sorted { ($0.term, $0.index) < ($1.term, $1.index) })
        }
        let (loop, store) = (self.node.loop, self.node.snapshots)
        let bound = NIOLoopBound(finish, eventLoop: loop)
        store.perform {
            let files = names.map { name in (name, Result { try Quarantine.decode(store.readTail(name)).entries }) }
            loop.execute { bound.value(files) }
        }
    }

    private func referral(for item: TailLedger.Item) -> AdminError {
        let nodes = item.holders.filter { $0 != self.node.identity.node }.map { "\($0)" }
        guard nodes.isEmpty else {
            return AdminError(
                .elsewhere, "node \(nodes.joined(separator: ", ")) keeps these writes, and does not answer")
        }
        return AdminError(
            .elsewhere,
            item.files.isEmpty
                ? "no node has come back with these writes" : "every copy of these writes is missing or corrupt")
    }

    private func record(_ word: TailLedger.Word, then response: AdminResponse, _ completion: @escaping AdminCompletion)
    {
        self.node.write(CatalogCommand.tail(word).encoded(), to: .system) { reply in
            guard case .reply(let bytes) = reply else {
                return completion(
                    .failure(.timedOut("no majority of the nodes answers: check `kintsugi quarantine list`")))
            }
            completion(
                CatalogCommand.refusal(in: bytes).map { .failure(.refused($0.description)) } ?? .success(response))
        }
    }
}
