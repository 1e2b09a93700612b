import Chunks
import Files
import NIOHTTP1

/// DeleteObject and DeleteObjects.
extension Exchange {
    func deleteObject(in bucket: Bucket) async throws {
        let outcomes = try await self.remove([try self.request.object()], try self.request.writeCondition(), in: bucket)
        for outcome in outcomes { self.notes = try outcome.get() }
        try await self.answer(.noContent)
    }

    private typealias Outcome = Result<ObjectNotes, S3Error>

    /// - Parameter names: all with a version, or all without.
    private func remove(_ names: [ObjectName], _ condition: Condition, in bucket: Bucket) async throws -> [Outcome] {
        var reply: FilesReply?
        if names.contains(where: { $0.version != nil }) {
            reply = try await Self.ifUnderstood {
                try await self.commit(.removeVersions(names, condition), to: bucket.group)
            }
            guard reply != nil || names.allSatisfy({ $0.version == .null }) else { throw S3Error.notUpgraded }
        }
        if reply == nil { reply = try await self.commit(.remove(names.map(\.key), condition), to: bucket.group) }
        switch reply {
        case .deleted(let outcomes): return outcomes.map { $0.mapError { S3Error($0) } }
        case .removed(let refusals): return refusals.map { $0.map { .failure(S3Error($0)) } ?? .success(ObjectNotes()) }
        default: throw S3Error.internalError
        }
    }

    func deleteObjects(in bucket: Bucket) async throws {
        let deletions = try Deletions(try await self.document())
        var outcomes: [Outcome] = []
        for (names, condition) in deletions.batches {
            do {
                outcomes += try await self.remove(names, condition, in: bucket)
            } catch {
                // Earlier batches have taken effect, so the answer has to tell the objects apart.
                guard !outcomes.isEmpty, let refusal = S3Error(answering: error) else { throw error }
                // A proxy has another node take the remaining steps.
                if refusal.remedy == .anotherNode, self.proxy?.change != nil { throw error }
                outcomes += repeatElement(Outcome.failure(refusal), count: names.count)
                let rest = deletions.names.count - outcomes.count
                outcomes += repeatElement(
                    Outcome.failure(.slowDown("It was not deleted. Please try again.")), count: rest)
                break
            }
        }
        var answer = XMLText()
        answer.element("DeleteResult", isRoot: true) {
            for (name, outcome) in zip(deletions.names, outcomes) {
                if case .success = outcome, deletions.isQuiet { continue }
                Self.report(outcome, of: name, in: &$0)
            }
        }
        try await self.answer(answer)
    }

    private static func report(_ outcome: Outcome, of name: ObjectName, in answer: inout XMLText) {
        answer.element((try? outcome.get()) == nil ? "Error" : "Deleted") {
            $0.element("Key", name.key)
            if let version = name.version { $0.element("VersionId", "\(version)") }
            switch outcome {
            case .failure(let refusal):
                $0.element("Code", refusal.code)
                $0.element("Message", refusal.message)
            case .success(let notes):
                guard notes.isDeleteMarker, let marker = notes.version else { return }
                $0.element("DeleteMarker", "true")
                $0.element("DeleteMarkerVersionId", "\(marker)")
            }
        }
    }
}

/// The document of DeleteObjects, all of it understood before anything is deleted.
struct Deletions {
    /// Neighbours with the same condition go in one command, if all or none of them name a version.
    private(set) var batches: [(names: [ObjectName], condition: Condition)] = []
    let isQuiet: Bool

    var names: [ObjectName] { self.batches.flatMap(\.names) }

    init(_ document: XMLElement) throws(S3Error) {
        let objects = document.all("Object")
        guard document.name == "Delete", (1...1000).contains(objects.count) else { throw .malformedXML }
        try document.allow(once: ["Quiet"], repeated: ["Object"])
        self.isQuiet = document.first("Quiet")?.value.lowercased() == "true"
        for object in objects {
            try object.allow(once: ["Key", "VersionId", "ETag"])
            guard let key = object.first("Key"), key.children.isEmpty else { throw .malformedXML }
            guard object.first("VersionId")?.children.isEmpty != false else { throw .malformedXML }
            let version = try S3Request.version(object.first("VersionId")?.value)
            let condition = object.first("ETag").map { Condition(matching: $0.value) } ?? Condition.none
            let fits = self.batches.last.map {
                $0.condition == condition && ($0.names[0].version == nil) == (version == nil)
            }
            if fits != true { self.batches.append(([], condition)) }
            self.batches[self.batches.count - 1].names.append(ObjectName(key.text, version: version))
        }
    }
}

extension XMLElement {
    /// Refuses any other child: it may be a condition.
    func allow(once: [String], repeated: [String] = []) throws(S3Error) {
        if let other = self.children.first(where: { !once.contains($0.name) && !repeated.contains($0.name) }) {
            throw .notImplemented("\(other.name.prefix(100)) in \(self.name)")
        }
        guard once.allSatisfy({ self.all($0).count <= 1 }) else { throw .malformedXML }
    }
}
