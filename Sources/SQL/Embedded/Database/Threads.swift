import CKintsugi
import Glibc
import Platform

/// Runs something that may need much stack, and waits for it.
package func runOnLargeStack<Result>(bytes: Int, _ body: @escaping () throws -> Result) throws -> Result {
    let call = Call(body)
    let isStarted = startThread(stackBytes: bytes) {
        let result = Swift.Result { try call.body() }
        call.monitor.locked {
            call.result = result
            call.done.signal()
        }
    }
    guard isStarted else { throw SQLiteError(code: 7, message: "no memory for a thread") }
    call.monitor.locked { while call.result == nil { call.monitor.wait(for: call.done) } }
    return try call.result!.get()
}

private final class Call<Result>: @unchecked Sendable {
    // @unchecked: the result is read and written under the monitor's lock.
    let body: () throws -> Result
    var result: Swift.Result<Result, any Error>?
    let monitor = Monitor()
    let done = Monitor.Condition()
    init(_ body: @escaping () throws -> Result) { self.body = body }
}
