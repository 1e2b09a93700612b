/// Slows down the guessing of passwords, and never locks a user out.
///
/// A wrong password is answered late. A guesser can avoid that wait by using many connections, and by taking silence for a refusal.
/// So a user who has failed too often from an address waits for every answer there, also for the right password.
///
/// Many applications can share an address, so one of them must not slow down the others. But a guesser can change the name, and
/// the cluster's password works under many names. So the whole address has a limit too, which takes several users to reach.
package struct LoginThrottle: Sendable {
    /// All times are in milliseconds.
    package static let wrongDelay: UInt64 = 100
    package static let suspectDelay: UInt64 = 1000
    package static let window: UInt64 = 10_000
    /// Of one user from one address, in a window. This is more than a single connection can fail.
    package static let maxFailuresOfUser = 128
    /// Of one address in a window. Each user counts only up to its own limit.
    package static let maxFailuresOfAddress = 4 * maxFailuresOfUser
    /// Wrong passwords are counted for this many addresses. Further addresses share one count.
    package static let maxAddresses = 4096
    /// Wrong passwords are counted for this many pairs of an address and a user. Further users have only the count of
    /// their address.
    package static let maxClients = 16_384
    /// Longer than any user's name.
    private static let maxNameBytes = 64

    private struct Client: Hashable {
        var address: String
        var user: [UInt8]
    }

    /// The failed logins of one window.
    private struct Failures {
        private var byClient: [Client: Int] = [:]
        private var byAddress: [String: Int] = [:]

        /// Addresses beyond the limit share one count.
        func key(for address: String) -> String {
            let hasRoom = self.byAddress[address] != nil || self.byAddress.count < LoginThrottle.maxAddresses
            return hasRoom ? address : ""
        }

        func areTooMany(for client: Client) -> Bool {
            self.byClient[client, default: 0] >= LoginThrottle.maxFailuresOfUser
                || self.byAddress[client.address, default: 0] >= LoginThrottle.maxFailuresOfAddress
        }

        mutating func add(_ client: Client) {
            guard !self.areTooMany(for: client) else { return }
            self.byAddress[client.address, default: 0] += 1
            // A client for whom there is no room is limited by its address alone.
            if self.byClient[client] != nil || self.byClient.count < LoginThrottle.maxClients {
                self.byClient[client, default: 0] += 1
            }
        }
    }

    private var windowBegan: UInt64 = 0
    private var current = Failures()
    private var previous = Failures()

    package init() {}

    /// Counts a login, and returns how long its answer waits.
    package mutating func delay(for user: String, from address: String, hasFailed: Bool, now: UInt64) -> UInt64 {
        if now >= self.windowBegan + Self.window {
            let isAdjacent = now < self.windowBegan + 2 * Self.window
            self.previous = isAdjacent ? self.current : Failures()
            self.current = Failures()
            self.windowBegan = now
        }
        let client = Client(address: self.current.key(for: address), user: Array(user.utf8.prefix(Self.maxNameBytes)))
        if hasFailed { self.current.add(client) }
        if self.current.areTooMany(for: client) || self.previous.areTooMany(for: client) { return Self.suspectDelay }
        return hasFailed ? Self.wrongDelay : 0
    }
}
