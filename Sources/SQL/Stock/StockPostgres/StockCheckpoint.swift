import PostgresFailover
import PostgresMessages
import PostgresRelay

/// What a proxy keeps of a session of stock PostgreSQL.
struct StockCheckpoint {
    /// The term in which the session was asked.
    var term: Int
    /// The proxy has left the server at once, so the session has seen nothing beyond the state's position.
    var isParting: Bool
    /// Nothing that was acknowledged until then can vanish in a crash, unless the record books a loss.
    var isDurable: Bool
    /// The session's own SQL may have turned `synchronous_commit` off.
    var mayCommitEarly: Bool
    var state: SessionState

    /// - Parameter mark: equal for all sessions that may take this one's place.
    func encoded(mark: String) -> ProxyMessage.Checkpoint? {
        var fields = FieldList()
        fields.add(mark)
        fields.add(self.term)
        for flag in [self.isParting, self.isDurable, self.mayCommitEarly] { fields.add(flag) }
        self.state.write(to: &fields)
        return ProxyMessage.Checkpoint(state: fields.bytes, idleLimitMilliseconds: self.state.idleLimitMilliseconds)
    }

    func mayGoOn(in record: FailoverRecord) -> Bool {
        let seen = self.isParting ? LSN(postgres: self.state.position) : nil
        return record.continuesSession(of: self.term, endingAt: seen, isDurable: self.isDurable)
    }
}

extension StockCheckpoint {
    /// Nil if the bytes are malformed, or have another mark.
    init?(_ bytes: [UInt8], mark: String) {
        var fields = FieldReader(bytes[...])
        do {
            guard try fields.text() == mark else { return nil }
            self.init(
                term: try fields.number(), isParting: try fields.flag(), isDurable: try fields.flag(),
                mayCommitEarly: try fields.flag(), state: try SessionState(from: &fields))
        } catch { return nil }
    }
}
