import Synchronization

/// Wakes one task early from its sleep. A ring while the task is awake ends its next sleep at once.
final class Alarm: Sendable {
    private let state = Mutex<(hasRung: Bool, sleep: Task<Void, Never>?)>((false, nil))

    func ring() {
        self.state.withLock { state in
            state.hasRung = true
            return state.sleep
        }?.cancel()
    }

    /// Whether it has rung since the last call.
    func take() -> Bool {
        self.state.withLock { state in
            defer { state.hasRung = false }
            return state.hasRung
        }
    }

    /// Sleeps until it has rung, and takes the ring.
    func wait(atMost limit: Duration) async {
        await self.sleep(for: limit)
        _ = self.take()
    }

    func sleep(for duration: Duration) async {
        let sleep = Task<Void, Never> { try? await Task.sleep(for: duration) }
        let hasRung = self.state.withLock { state in
            state.sleep = sleep
            return state.hasRung
        }
        if hasRung { sleep.cancel() }
        await withTaskCancellationHandler {
            await sleep.value
        } onCancel: {
            sleep.cancel()
        }
    }
}
