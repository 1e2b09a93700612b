/// What a database's functions, policies and other definitions may do to a session's custom settings.
package struct StoredCode: Sendable {
    /// With more doubtful functions, no session is moved at a handover.
    private static let maxDoubtfulFunctions = 4096
    /// A longer function is not read, and so is doubtful.
    private static let maxBodyBytes = 1 << 20

    package private(set) var names = SettingNames()
    /// The OIDs of the functions in PL/pgSQL that may set a setting whose name is not among the `names`. A session can tell
    /// whether it has called one, so only those sessions have to be closed.
    package private(set) var doubtfulFunctions: [UInt32] = []
    /// Of the function under way.
    private var body: [UInt8] = []

    package init() {}

    /// Takes a definition that is cut anywhere.
    ///
    /// - Parameter function: its OID, if it is a function in PL/pgSQL.
    package mutating func scan(_ piece: ArraySlice<UInt8>, isLast: Bool, function: UInt32?) {
        guard let function else { return self.names.scan(piece, isLast: isLast) }
        self.body += piece.prefix(Self.maxBodyBytes + 1 - self.body.count)
        guard isLast else { return }
        let body = exchange(&self.body, with: [])
        var own = SettingNames()
        own.scan(body[...], isLast: true)
        let executed = body.count > Self.maxBodyBytes ? .unknown : DynamicSQL.settings(inBody: body)
        if own.isComplete { self.names.add(own) }
        if executed.isComplete { self.names.add(executed) }
        guard !own.isComplete || !executed.isComplete else { return }
        guard self.doubtfulFunctions.count < Self.maxDoubtfulFunctions else { return self.names.giveUp() }
        self.doubtfulFunctions.append(function)
    }
}
