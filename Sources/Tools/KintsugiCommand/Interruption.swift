import Glibc
import Synchronization

/// Lets a command clean up after Ctrl-C or SIGTERM. A second signal ends it at once.
enum Interruption {
    private static let flag = Atomic(false)

    static var hasCome: Bool { Self.flag.load(ordering: .relaxed) }

    static func deferFirst() {
        // A handler must not be the first to touch the lazy variable.
        Self.flag.store(false, ordering: .relaxed)
        for number in [SIGINT, SIGTERM] {
            signal(number) { number in
                Interruption.flag.store(true, ordering: .relaxed)
                signal(number, SIG_DFL)
            }
        }
    }
}
