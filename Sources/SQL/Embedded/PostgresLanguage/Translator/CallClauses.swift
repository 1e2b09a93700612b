import CPgQuery

/// What a function call can have beside its arguments. The code that translates a clause records it, and a call with a clause that
/// nothing has recorded is refused.
struct CallClauses: OptionSet {
    let rawValue: Int

    /// DISTINCT, `*`, FILTER and OVER.
    static let aggregation = CallClauses(rawValue: 1)
    /// ORDER BY, also in WITHIN GROUP.
    static let order = CallClauses(rawValue: 2)
    static let variadic = CallClauses(rawValue: 4)

    func requireNone(of function: String) throws {
        guard !self.isEmpty else { return }
        let words =
            self.contains(.order) ? "ORDER BY" : self.contains(.variadic) ? "VARIADIC" : "DISTINCT, *, FILTER or OVER"
        throw LanguageError.unsupported("\(words) in a call of \(function)")
    }
}

extension CallClauses {
    init(of call: PgQuery__FuncCall) {
        self = []
        if call.agg_distinct != 0 || call.agg_star != 0 || call.agg_filter != nil || call.over != nil {
            self.insert(.aggregation)
        }
        if call.n_agg_order > 0 { self.insert(.order) }
        if call.func_variadic != 0 { self.insert(.variadic) }
    }
}

extension Translator {
    func consume(_ clauses: CallClauses, of call: PgQuery__FuncCall) {
        self.consumed[call.location, default: []].formUnion(clauses)
    }
}
