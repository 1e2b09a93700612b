import Chunks
import Files
import NIOHTTP1

/// DeleteObject and DeleteObjects.
extension Exchange {
    func deleteObject(in bucket: Bucket) async throws {
        let refusals = try await self.remove([self.request.key], try self.request.writeCondition(), in: bucket)
        if let refusal = refusals.first ?? nil { throw refusal }
        try await self.answer(.noContent)
    }

    private func remove(_ keys: [[UInt8]], _ condition: Condition, in bucket: Bucket) async throws -> [S3Error?] {
        guard case .removed(let refusals) = try await self.node.send(.remove(keys, condition), to: bucket.group) else {
            throw S3Error.internalError
        }
        return refusals.map { $0.map { S3Error($0) } }
    }

    func deleteObjects(in bucket: Bucket) async throws {
        let deletions = try Deletions(try await self.document())
        var refusals: [S3Error?] = []
        for (keys, condition) in deletions.batches {
            do {
                refusals += try await self.remove(keys, condition, in: bucket)
            } catch {
                // Earlier batches have taken effect, so the answer has to tell the objects apart.
                guard !refusals.isEmpty, let refusal = S3Error(answering: error) else { throw error }
                refusals += repeatElement(S3Error?.some(refusal), count: keys.count)
                let rest = deletions.keys.count - refusals.count
                refusals += repeatElement(
                    S3Error?.some(.slowDown("It was not deleted. Please try again.")), count: rest)
                break
            }
        }
        var answer = XMLText()
        answer.element("DeleteResult", isRoot: true) {
            for (key, refusal) in zip(deletions.keys, refusals) {
                if let refusal {
                    $0.element("Error") {
                        $0.element("Key", key)
                        $0.element("Code", refusal.code)
                        $0.element("Message", refusal.message)
                    }
                } else if !deletions.isQuiet {
                    $0.element("Deleted") { $0.element("Key", key) }
                }
            }
        }
        try await self.answer(answer)
    }
}

/// The document of DeleteObjects, all of it understood before anything is deleted.
struct Deletions {
    /// Neighbours with the same condition go in one command.
    private(set) var batches: [(keys: [[UInt8]], condition: Condition)] = []
    let isQuiet: Bool

    var keys: [[UInt8]] { self.batches.flatMap(\.keys) }

    init(_ document: XMLElement) throws(S3Error) {
        let objects = document.all("Object")
        guard document.name == "Delete", (1...1000).contains(objects.count) else { throw .malformedXML }
        try document.allow(once: ["Quiet"], repeated: ["Object"])
        self.isQuiet = document.first("Quiet")?.value.lowercased() == "true"
        for object in objects {
            try object.allow(once: ["Key", "VersionId", "ETag"])
            guard let key = object.first("Key"), key.children.isEmpty else { throw .malformedXML }
            try S3Request.checkVersion(object.first("VersionId")?.value)
            let condition = object.first("ETag").map { Condition(matching: $0.value) } ?? Condition.none
            if self.batches.last?.condition != .some(condition) { self.batches.append(([], condition)) }
            self.batches[self.batches.count - 1].keys.append(key.text)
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
