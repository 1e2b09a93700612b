import CKintsugi
import Glibc

/// Runs something on a thread of its own, which ends with it.
/// - Parameter stackBytes: only what is touched costs memory.
/// - Returns: false where the system gives no thread.
@discardableResult
package func startThread(stackBytes: Int, _ body: @escaping @Sendable () -> Void) -> Bool {
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_setstacksize(&attributes, stackBytes)
    pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
    let argument = Unmanaged.passRetained(ThreadBody(body))
    var thread = pthread_t()
    let result = pthread_create(
        &thread, &attributes,
        {
            Unmanaged<ThreadBody>.fromOpaque($0!).takeRetainedValue().run()
            return nil
        }, argument.toOpaque())
    if result != 0 { argument.release() }
    return result == 0
}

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

private final class ThreadBody {
    let run: @Sendable () -> Void
    init(_ run: @escaping @Sendable () -> Void) { self.run = run }
}
