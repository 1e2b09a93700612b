/// Writes that a change of primary truncated. The catalog writes this JSON itself.
package struct QuarantineList: Decodable, Equatable, Sendable {
    package struct Item: Decodable, Equatable, Sendable {
        package var id: String
        package var space: String
        package var incident: String?
        package var writes: Int
        package var bytes: Int
        package var replayed: Bool
    }

    /// Of a space of kind `postgres`.
    package struct WAL: Decodable, Equatable, Sendable {
        package var space: String
        package var bytes: Int
        package var node: Int
        /// Within the node's directory.
        package var path: String
    }

    package var items: [Item]
    package var wal: [WAL]?
}

package struct QuarantineContents: Codable, Equatable, Sendable {
    package struct Write: Codable, Equatable, Sendable {
        package var at: String
        /// The node whose client made it.
        package var node: Int
        /// A command's words, or a transaction's statements.
        package var command: [String]

        package init(at: String, node: Int, command: [String]) {
            self.at = at
            self.node = node
            self.command = command
        }
    }

    package var id: String
    package var writes: [Write]

    package init(id: String, writes: [Write]) {
        self.id = id
        self.writes = writes
    }
}

package struct ReplayOutcome: Codable, Equatable, Sendable {
    package var replayed: Int
    /// Skipped, because their keys or rows were written since.
    package var left_alone: Int

    package init(replayed: Int, left_alone: Int) {
        self.replayed = replayed
        self.left_alone = left_alone
    }
}

package struct QuarantineDrop: Codable, Equatable, Sendable {
    package var dropped: String

    package init(dropped: String) { self.dropped = dropped }
}
