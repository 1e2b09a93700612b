package import NodeCore
import Synchronization

/// The register of the floating address's clients. The core loop exchanges its reports with the peers, and another thread
/// watches the host's connections.
package final class SharedClientRegister: Sendable {
    private let register: Mutex<ClientRegister>

    package init(_ register: ClientRegister) { self.register = Mutex(register) }

    package func withLock<Value: Sendable>(_ body: (inout ClientRegister) -> Value) -> Value {
        self.register.withLock { body(&$0) }
    }
}
