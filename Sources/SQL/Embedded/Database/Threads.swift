import Platform

/// Runs something that may need much stack, and waits for it.
package func runOnLargeStack<Result>(bytes: Int, _ body: @escaping () throws -> Result) throws -> Result {
    let call = Call(body)
    let isStarted = startThread(stackBytes: bytes) {
        call.result = Swift.Result { try call.body() }
        call.done.raise()
    }
    guard isStarted else { throw SQLiteError(code: 7, message: "no memory for a thread") }
    call.done.wait()
    return try call.result!.get()
}

private final class Call<Result>: @unchecked Sendable {
    // @unchecked: the result is written before the signal, and read after it.
    let body: () throws -> Result
    var result: Swift.Result<Result, any Error>?
    let done = Signal()
    init(_ body: @escaping () throws -> Result) { self.body = body }
}
