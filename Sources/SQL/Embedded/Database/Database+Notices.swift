package import Pages

/// LISTEN and NOTIFY.
extension Database {
    /// - Parameter hear: called on any thread, with what was said while the session listens to this database, or with nil if
    ///   this node may have missed some of it. Nil: no more.
    package func listen(_ session: Int32, _ hear: (@Sendable ([Notices.Notice]?) -> Void)?) throws(DatabaseError) {
        // What is said from here on comes: the machine knows now whom to show its states.
        if hear != nil { _ = try self.current() }
        self.monitor.locked {
            self.listeners[session] = hear
            self.work.signal()
        }
    }

    /// Says something to all who listen at any node, in the order of the log.
    package func notify(_ notices: [Notices.Notice]) throws(DatabaseError) {
        for _ in 0..<6 {
            switch self.ask(.notify, tenure: 0, changes: Notices.encode(notices)) {
            case .reply(let reply):
                guard reply.status == .done else { throw .tooLarge }
                return
            case .refused(let reason): throw reason
            // Said twice it would be heard twice.
            case .unknown: throw self.monitor.locked { self.end } ?? .unknown
            case .notDone: if let end = self.monitor.locked({ self.end }) { throw end }
            }
        }
        throw .unreachable
    }
}
