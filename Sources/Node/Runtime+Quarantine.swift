import Catalog
import Formats
import Journal
import NIOCore
import NodeCore
import Replication

/// `KINTSUGI QUARANTINE …`: writes that a change of primary cut off. The catalog lists them; what they were, only nodes that keep
/// a file of them can say, and replay.
extension Runtime {
    private static let usage =
        "usage: KINTSUGI QUARANTINE LIST | SHOW id | REPLAY id [DRY-RUN] | DROP id, with an id as in q-12"

    /// `words` without QUARANTINE. An error that begins with `ELSEWHERE` names who has the file.
    func administerQuarantine(_ words: [String], from caller: @escaping AdminCompletion) {
        func refuse(_ text: String) { self.deliver(.failure(SpaceRefusal(.refused, text)), to: caller) }
        let action = words.first?.uppercased()
        if action == "LIST", words.count == 1 { return self.deliver(.success(self.core.tailsJSON()), to: caller) }
        let isDry = words.count == 3 && words[2].uppercased() == "DRY-RUN" && action == "REPLAY"
        guard words.count == 2 || isDry, words[1].hasPrefix("q-"), let number = UInt64(words[1].dropFirst(2)) else {
            return refuse(Self.usage)
        }
        guard let item = self.core.tail(number) else {
            return refuse("there is no \(words[1]): `kintsugi quarantine list` shows what there is")
        }
        // A dropped space is no longer in the catalog, and its writes are taken for a cache's.
        let kind = self.core.spaces.first { $0.group.id == item.group }?.kind ?? .cache
        guard let service = self.service(for: kind) else { return refuse("this node does not serve that space") }
        switch action {
        case "DROP":
            self.change(.dropped(number)) { refusal in
                self.deliver(
                    refusal.map { .failure($0) } ?? .success(Array("{\"dropped\":\"\(words[1])\"}".utf8)),
                    to: caller)
            }
        case "SHOW":
            self.readTail(item, for: caller) { entries in
                let writes = self.core.lostWrites(of: item, in: entries)
                self.deliver(.success(Self.json(words[1], writes, by: service)), to: caller)
            }
        case "REPLAY":
            if item.isReplayed, !isDry { return refuse("the writes of \(words[1]) were replayed already") }
            self.readTail(item, for: caller) { entries in
                let commands = self.core.lostWrites(of: item, in: entries).map(\.command.bytes)
                // Numbers of items come again in a cluster that imports the database.
                let batch = "\(words[1]) of \(timestamp(entries.first?.time ?? WallTime(nanoseconds: 0)))"
                let writes = QuarantinedWrites(
                    commands: commands, group: item.group, space: self.name(of: item.group), after: item.after,
                    batch: batch, isDryRun: isDry)
                service.replay(writes) { result in
                    switch result {
                    case .success(let count):
                        self.endReplay(item, done: count.replayed, left: count.leftAlone, isDry: isDry, caller)
                    case .failure(let refusal): self.deliver(.failure(refusal), to: caller)
                    }
                }
            }
        default: refuse(Self.usage)
        }
    }

    /// The entries of all of the item's files. They are stretches of one primary's log, and the longest has the most.
    private func readTail(
        _ item: TailLedger.Item, for caller: @escaping AdminCompletion, _ body: @escaping ([Quarantine.Record]) -> Void
    ) {
        let kept = self.core.keptTails
        let names = Set(item.files.map(\.name)).filter(kept.contains).sorted()
        let lacking = self.core.lackingTails.filter(item.files.contains)
        // A node that answers has a file that this one is still fetching.
        guard !names.isEmpty, !lacking.contains(where: { self.core.isUp($0.node) }) else {
            return self.referElsewhere(item, caller)
        }
        let bound = NIOLoopBound((runtime: self, body: body, caller: caller), eventLoop: self.loop)
        let (loop, store) = (self.loop, self.snapshots)
        store.perform {
            let files = names.map { name in (name, Result { try Quarantine.decode(store.readTail(name)).entries }) }
            loop.execute {
                let runtime = bound.value.runtime
                var entries: [Quarantine.Record] = []
                for (name, file) in files {
                    do { entries += try file.get() } catch {
                        runtime.begin()
                        runtime.core.rotten(.tail(name: name, reason: "\(error)"), window: 0)
                        return runtime.referElsewhere(item, bound.value.caller)
                    }
                }
                bound.value.body(entries.sorted { ($0.term, $0.index) < ($1.term, $1.index) })
            }
        }
    }

    private func referElsewhere(_ item: TailLedger.Item, _ caller: @escaping AdminCompletion) {
        let nodes = item.holders.filter { $0.rawValue != self.configuration.node }.map { "\($0)" }
        let message =
            !nodes.isEmpty
            ? "node \(nodes.joined(separator: ", ")) keeps these writes, and does not answer"
            : item.files.isEmpty
                ? "no node has come back with these writes" : "every copy of these writes is missing or corrupt"
        caller(.failure(AdminError(.elsewhere, message)))
    }

    /// A write is a command with its words, or a transaction with its statements.
    private static func json(
        _ id: String, _ lost: [(entry: Quarantine.Record, command: CommandList.Command)], by service: any RunningService
    ) -> [UInt8] {
        let rows = lost.flatMap { entry, command in
            service.describe(command.bytes).map { words in
                """
                {"at":"\(timestamp(entry.time))","node":\(command.origin),"command":[\(words.map(Self.quoted).joined(separator: ","))]}
                """
            }
        }
        return Array("{\"id\":\"\(id)\",\"writes\":[\(rows.joined(separator: ","))]}".utf8)
    }

    private static func quoted(_ text: String) -> String {
        var out = "\""
        for character in text.unicodeScalars {
            switch character {
            case "\"", "\\": out += "\\\(character)"
            case _ where character.value < 0x20:
                out += "\\u00" + (character.value < 16 ? "0" : "") + String(character.value, radix: 16)
            default: out.unicodeScalars.append(character)
            }
        }
        return out + "\""
    }

    private func endReplay(
        _ item: TailLedger.Item, done: Int, left: Int, isDry: Bool, _ caller: @escaping AdminCompletion
    ) {
        let reply = Array("{\"replayed\":\(done),\"left_alone\":\(left)}".utf8)
        if isDry { return self.deliver(.success(reply), to: caller) }
        self.change(.replayed(item.number)) { refusal in
            self.deliver(refusal.map { .failure($0) } ?? .success(reply), to: caller)
        }
    }

    private func change(_ word: TailLedger.Word, _ answer: @escaping (SpaceRefusal?) -> Void) {
        self.write(CatalogCommand.tail(word).encoded(), to: .system) { reply in
            guard case .reply(let bytes) = reply else {
                return answer(
                    SpaceRefusal(.notInTime, "no majority of the nodes answers: `kintsugi quarantine list` tells"))
            }
            answer(CatalogCommand.refusal(in: bytes).map { SpaceRefusal(.refused, $0.description) })
        }
    }
}
