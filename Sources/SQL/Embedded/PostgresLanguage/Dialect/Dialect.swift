/// Decides by the table whether an operator, a function or a cast may run on values of some types.
enum Dialect {
    enum Verdict: Equatable {
        /// With the type that each argument of unknown type is to take, by its position.
        case implemented([Int: DialectType])
        /// PostgreSQL cannot choose among the signatures, as the arguments tell no type.
        case ambiguous
        /// One of the table's exceptions.
        case tolerated
        /// PostgreSQL has it.
        case absent
        /// PostgreSQL lacks it too.
        case nonexistent
    }

    private typealias Match = (standing: Signature.Standing, parameters: [Signature.Parameter], exact: Int)

    private static let operatorRows = Signature.rows([
        (.implemented, Self.operators), (.tolerated, Self.toleratedOperators), (.absent, Self.absentOperators),
    ])
    private static let functionRows = Signature.rows([
        (.implemented, Self.functions), (.tolerated, Self.toleratedFunctions), (.absent, Self.absentFunctions),
    ])
    private static let castRows = Signature.rows([(.tolerated, Self.toleratedCasts), (.implemented, Self.casts)])
    /// By the name of the source type. Every operator of every statement asks it several times.
    private static let implicitTargets = Signature.rows([(.implemented, Self.implicitCasts)]).mapValues { rows in
        rows.flatMap { $0.parameters(for: 1) ?? [] }
    }
    private static let argumentRows = Signature.rows([(.tolerated, Self.toleratedArguments)])
    private static let namedFunctions = Self.words(Self.functionsByName)
    private static let toleratedNames = Self.words(Self.toleratedFunctionsByName)

    static func words(_ list: String) -> Set<String> {
        Set(list.split { $0 == " " || $0 == "\n" }.map { String($0) })
    }

    static func verdict(onOperator name: String, _ operands: [DialectType]) -> Verdict {
        self.choose(among: self.operatorRows[name] ?? [], for: operands)
    }

    /// - Parameter arguments: nil to judge only the name.
    static func verdict(onFunction name: String, _ arguments: [DialectType]?) -> Verdict {
        guard let rows = self.functionRows[name] else {
            if self.namedFunctions.contains(name) { return .implemented([:]) }
            if self.toleratedNames.contains(name) { return .tolerated }
            if PostgresNames.functions.contains(name) { return .absent }
            return name.hasPrefix("pg_") ? .tolerated : .nonexistent
        }
        guard let arguments else { return .implemented([:]) }
        let verdict = self.choose(among: rows, for: arguments)
        guard verdict == .nonexistent else { return verdict }
        let isTolerated = rows.contains { row in
            guard row.standing == .implemented, let parameters = row.parameters(for: arguments.count) else {
                return false
            }
            return zip(arguments, parameters).allSatisfy { self.matches($0, $1) || self.isTolerated($0, as: $1) }
                && self.agreement(of: arguments, parameters) != nil
        }
        return isTolerated ? .tolerated : .nonexistent
    }

    static func verdict(onCastOf source: DialectType, to target: DialectType) -> Verdict {
        guard let from = source.base, let to = target.base, source != target else { return .implemented([:]) }
        let isSameShape = source.isArray == target.isArray
        let rows = isSameShape ? self.castRows[from.rawValue] ?? [] : []
        let standings = rows.filter { $0.parameters(for: 1) == [.exactly(.scalar(to))] }.map(\.standing)
        if let standing = standings.min() { return standing == .implemented ? .implemented([:]) : .tolerated }
        let isThroughText = isSameShape ? from == .text || to == .text : [source, target].contains(.scalar(.text))
        return isThroughText ? .implemented([:]) : .nonexistent
    }

    /// For the branches of a CASE, the parts of a UNION and their like.
    static func verdict(onMixing one: DialectType, _ other: DialectType) -> Verdict {
        guard let first = one.base, let second = other.base, one != other else { return .implemented([:]) }
        if one.isArray == other.isArray, self.haveCommonType(first, second) { return .implemented([:]) }
        let elements: [DialectType] = one.isArray && other.isArray ? [.scalar(first), .scalar(second)] : [one, other]
        return self.verdict(onOperator: "=", elements) == .tolerated ? .tolerated : .nonexistent
    }

    /// SQLite converts between text and numbers for a column, and otherwise takes any text to be the greater one. A
    /// column of text would order numbers as texts.
    static func comparesAsMeant(numberIsColumn: Bool, textIsColumn: Bool, isSorting: Bool) -> Bool {
        numberIsColumn || textIsColumn && !isSorting
    }

    // MARK: Choosing a row

    /// As in PostgreSQL, the row that needs the fewest casts wins.
    private static func choose(among rows: [Signature], for arguments: [DialectType]) -> Verdict {
        let matches = rows.compactMap { self.match($0, arguments) }
        let isVague = arguments.contains(.untyped)
        if isVague, matches.contains(where: { $0.standing == .implemented }) { return .implemented([:]) }
        let mostExact = matches.map(\.exact).max()
        let best = matches.filter { $0.exact == mostExact }
        switch best.map(\.standing).min() {
        case .implemented: return self.typingUnknowns(arguments, by: best.filter { $0.standing == .implemented })
        case .tolerated: return .tolerated
        case .absent: return .absent
        case nil: return .nonexistent
        }
    }

    private static func match(_ row: Signature, _ arguments: [DialectType]) -> Match? {
        guard let parameters = row.parameters(for: arguments.count),
            zip(arguments, parameters).allSatisfy(self.matches),
            let agreement = self.agreement(of: arguments, parameters)
        else { return nil }
        let exact = zip(arguments, parameters).count { $1 == .exactly($0) }
        return (max(row.standing, agreement), parameters, exact)
    }

    private static func matches(_ argument: DialectType, _ parameter: Signature.Parameter) -> Bool {
        guard let base = argument.base, !parameter.isMet(by: argument) else { return true }
        guard case .scalar = argument, case .exactly(.scalar(let wanted)) = parameter else { return false }
        return self.castsImplicitly(base, to: wanted)
    }

    private static func castsImplicitly(_ source: DialectType.Base, to target: DialectType.Base) -> Bool {
        self.implicitTargets[source.rawValue]?.contains(.exactly(.scalar(target))) ?? false
    }

    private static func haveCommonType(_ one: DialectType.Base, _ other: DialectType.Base) -> Bool {
        // An interval is of another category than a time, which a cast does not bridge here.
        guard one == other || one != .interval && other != .interval else { return false }
        return one == other || self.castsImplicitly(one, to: other) || self.castsImplicitly(other, to: one)
    }

    private static func isTolerated(_ argument: DialectType, as parameter: Signature.Parameter) -> Bool {
        var rows = argument.isArray ? [] : argument.base.flatMap { self.argumentRows[$0.rawValue] } ?? []
        let printed = Signature.Family.printed
        if Signature.Parameter.any(printed).isMet(by: argument) { rows += self.argumentRows[printed.rawValue] ?? [] }
        return rows.contains { $0.parameters(for: 1) == [parameter] }
    }

    /// Whether the arguments for polymorphic parameters fit together. Nil if they do not.
    private static func agreement(of arguments: [DialectType], _ parameters: [Signature.Parameter])
        -> Signature.Standing?
    {
        let needsSame = parameters.contains(.any(.anyarray))
        let linked = zip(arguments, parameters).filter {
            [.any(.anyarray), .any(.anycompatible), .any(.anycompatiblearray)].contains($1)
        }
        // An array's element is no array.
        let hasArray = parameters.contains(.any(.anycompatiblearray))
        if hasArray, linked.contains(where: { $0.isArray && $1 == .any(.anycompatible) }) { return nil }
        let bases = linked.compactMap { $0.0.base }
        guard let first = bases.first, let other = bases.first(where: { $0 != first }) else { return .implemented }
        if !needsSame, bases.allSatisfy({ self.haveCommonType(first, $0) }) { return .implemented }
        let areNumbers = [first, other].allSatisfy { $0.isNumber || $0 == .bool && !hasArray && !needsSame }
        return areNumbers || first == .text || other == .text ? .tolerated : nil
    }

    /// PostgreSQL prefers text, and otherwise the widest type, if all that are possible are of one category.
    private static func typingUnknowns(_ arguments: [DialectType], by matches: [Match]) -> Verdict {
        var types: [Int: DialectType] = [:]
        for position in arguments.indices where arguments[position] == .unknown {
            let parameters = Set(matches.map { $0.parameters[position] })
            let choices: [DialectType] = parameters.compactMap { if case .exactly(let type) = $0 { type } else { nil } }
            guard choices.count == parameters.count, !choices.contains(.scalar(.text)) else { continue }
            if choices.count == 1 {
                types[position] = choices[0]
            } else if choices.allSatisfy(\.isNumber) {
                let preferred: [DialectType] = [.scalar(.float8), .scalar(.numeric), .scalar(.int8)]
                types[position] = preferred.first(where: choices.contains)
            } else if choices.allSatisfy({ $0.base?.isMoment == true }) {
                types[position] = .scalar(.timestamptz)
            } else {
                return .ambiguous
            }
        }
        return .implemented(types)
    }
}
