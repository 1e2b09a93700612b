import Journal
import Node
import NodeCore
import Replication
import Tickles

extension ServerConfiguration {
    /// Lets clients that only wait learn that the floating address has moved (decision 0085).
    mutating func addClientWatch() {
        guard let address = self.floatingAddress.flatMap({ HostAddress($0) }) else { return }
        let register = SharedClientRegister(ClientRegister(node: NodeID(self.node), address: address.bytes))
        let watch = ClientWatch(of: address, register: register, pipe: ServingPulse.folder + "/clients")
        self.addressClients = register
        self.onOpen = { [before = self.onOpen, directory = self.directory] logger in
            try await before?(logger)
            watch.start(keepingFile: DataDirectory.clientsFile, in: directory, logger: logger)
        }
    }
}
