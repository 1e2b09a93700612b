import Replication

extension FilesMachine: DescribingState {
    package func name(of request: UnsafeRawBufferPointer, isRead: Bool) -> StaticString {
        guard !isRead else { return "lookup" }
        guard request.first != FilesCommand.numberedKind else { return "change by a mount" }
        return FilesCommand.removes(request) ? "remove" : FilesCommand.onlyFrees(request) ? "upkeep" : "write"
    }

    package func errorReply(_ reason: String, isRead: Bool) -> [UInt8]? {
        var reply: [UInt8] = []
        FilesReply.refused(.malformed).encode(into: &reply)
        return reply
    }
}

extension FilesCommand {
    /// For people: what it does, and to which key.
    package var words: [String] {
        func words(_ verb: String, _ keys: [[UInt8]]) -> [String] {
            [verb] + keys.map { String(decoding: $0, as: UTF8.self) }
        }
        switch self {
        case .write(_, .object(let key, _), _, _), .write(_, .copy(let key, _), _, _),
            .completeUpload(_, let key, _, _, _, _):
            return words("PUT", [key])
        case .remove(let keys, _): return words("DELETE", keys)
        case .numbered(_, let command), .proxied(.step(_, _, _, let command)): return command.words
        default: return [Mirror(reflecting: self).children.first?.label ?? "\(self)"]
        }
    }
}
