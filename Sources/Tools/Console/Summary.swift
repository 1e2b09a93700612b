import Catalog

/// What an operator needs first: one sentence, and the answers to four questions.
struct Summary: Encodable, Equatable, Sendable {
    struct Answer: Encodable, Equatable, Sendable {
        var title: String
        var detail: String
        /// From 0 to 1.
        var progress: Double?
        /// What to type.
        var command: String?
    }

    var level: Verdict.Level
    var headline: String
    var clients: Answer
    var lost: Answer
    var repair: Answer
    var action: Answer
    /// Everything that the operator should do, most urgent first.
    var steps: [Answer]
}
