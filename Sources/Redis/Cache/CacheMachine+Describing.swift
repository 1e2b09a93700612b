import Replication

extension CacheMachine: DescribingState {
    package func name(of request: UnsafeRawBufferPointer, isRead: Bool) -> StaticString {
        CommandReader(request)?.id.map { CommandTable.spec($0).name } ?? "unknown"
    }

    package func errorReply(_ reason: String, isRead: Bool) -> [UInt8]? { Array("-ERR \(reason)\r\n".utf8) }
}
