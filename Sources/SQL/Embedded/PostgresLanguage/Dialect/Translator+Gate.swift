import CPgQuery
import SQLText

/// What the gate has learned about a statement so far.
struct GateRecord {
    /// Of each expression that has been translated as an operand.
    var types: [Node: DialectType] = [:]
    /// The constants and parameters that their translation gave no type.
    var open: Set<Node> = []
    /// The types that the table has chosen for those.
    var choices: [Node: PostgresType] = [:]
    /// The statement reads values that only pass for texts or times: those of the catalog, or of columns whose declared
    /// type says nothing about their values.
    var hasLooseValues = false
    /// The names of the result columns of the queries under way, in lower case.
    var aliases: Set<String> = []
    /// The ORDER BY of a UNION or its like is being translated.
    var sortsCompound = false
    /// It has a name of a column that only SQLite checks.
    var leavesNames = false
    /// The parameters that the client has declared as texts, if the statement fits the table only without that.
    var textParameters: [Int: PostgresType] = [:]
    /// An error is on its way out, and the innermost expression has judged it.
    var hasJudgedFailure = false
    private(set) var warnings: [String] = []

    private static let maxWarnings = 8

    mutating func warn(_ message: String) {
        if self.warnings.count < Self.maxWarnings, !self.warnings.contains(message) { self.warnings.append(message) }
    }
}

/// The gate: no operator, function or cast reaches SQLite unless `Dialect` has it for the types at hand.
extension Translator {
    /// An operator, a function or a cast, with its operands.
    private struct Use {
        enum Kind {
            case operation(String)
            case function(String)
            case cast(to: PgQuery__TypeName)
        }

        var kind: Kind
        /// Nil if only the name can be judged.
        var operands: [Node]?
    }

    /// Translates an expression, and judges it by the types that its operands turn out to have.
    func admitted(_ node: Node, _ translate: () throws -> Expression) throws -> Expression {
        let use = Self.use(in: node)
        let result: Expression
        do { result = try translate() } catch let error as LanguageError {
            throw self.refusal(of: use, insteadOf: error)
        }
        guard let use else { return result }
        let operands = use.operands ?? []
        let choices = try self.admit(use).filter { self.gate.open.contains(operands[$0.key]) }
        guard !choices.isEmpty else { return result }
        for (position, type) in choices { self.gate.choices[operands[position]] = type.postgresType }
        return try translate()
    }

    /// For the functions in FROM, which are no expressions.
    func admit(call node: Node) throws {
        // The grammar itself allows several arrays here.
        guard let use = Self.use(in: node),
            strings(node.call.funcname, node.call.n_funcname) != ["unnest"] || node.call.n_args == 1
        else { return }
        _ = try self.admit(use)
    }

    /// - Parameter wasUnknown: before it was translated.
    func note(_ result: Expression, of node: Node, wasUnknown: Bool) {
        let isUnknown = wasUnknown || self.gate.types[node] == .unknown
        self.gate.types[node] = isUnknown ? .unknown : DialectType(result.type)
        if isUnknown, result.type == nil { self.gate.open.insert(node) } else { self.gate.open.remove(node) }
    }

    func isUnknown(_ node: Node) -> Bool {
        guard !node.isParameter else { return self.parameters[Int(node.pointee.param_ref.pointee.number)] == nil }
        return node.constantText != nil || node.constantNode.isnull != 0
    }

    /// Comparisons have many forms, so `compared` judges them.
    private static func use(in node: Node) -> Use? {
        switch node.kind {
        case PG_QUERY__NODE__NODE_FUNC_CALL:
            let call = node.call
            let isPlain = call.func_variadic == 0 && call.agg_within_group == 0
            return Use(
                kind: .function(strings(call.funcname, call.n_funcname).last ?? ""),
                operands: isPlain ? list(call.args, call.n_args) : nil)
        case PG_QUERY__NODE__NODE_TYPE_CAST:
            return node.cast.arg.map { Use(kind: .cast(to: node.cast.type_name.pointee), operands: [$0]) }
        case PG_QUERY__NODE__NODE_A_EXPR:
            let operation = node.pointee.a_expr.pointee
            let name = strings(operation.name, operation.n_name).last ?? ""
            let kinds = [
                PG_QUERY__A__EXPR__KIND__AEXPR_OP, PG_QUERY__A__EXPR__KIND__AEXPR_LIKE,
                PG_QUERY__A__EXPR__KIND__AEXPR_ILIKE,
            ]
            guard kinds.contains(operation.kind), !self.comparisons.contains(name) else { return nil }
            return Use(kind: .operation(name), operands: [operation.lexpr, operation.rexpr].compactMap { $0 })
        default: return nil
        }
    }

    private func loosened(_ type: DialectType) -> DialectType {
        guard self.gate.hasLooseValues, let base = type.base else { return type }
        return base == .text || base.isMoment ? .untyped : type
    }

    /// - Returns: also what PostgreSQL says if it lacks that.
    private func judge(_ use: Use) throws -> (Dialect.Verdict, subject: () -> String, lack: () -> LanguageError) {
        let types = use.operands?.map { self.loosened(self.gate.types[$0] ?? .untyped) }
        let known = types ?? []
        switch use.kind {
        case .operation(let name):
            let subject = { Self.described(name, known) }
            return (Dialect.verdict(onOperator: name, known), { "operator \(subject())" }, { .noOperator(subject()) })
        case .function(let name):
            let subject = { "\(name)(\(known.map(\.description).joined(separator: ", ")))" }
            return (Dialect.verdict(onFunction: name, types), { "function \(subject())" }, { .noFunction(subject()) })
        case .cast(let name):
            // A constant is read as the type, whatever that is.
            let target = known[0].base == nil ? .untyped : DialectType(try self.type(name))
            let subject = { "type \(known[0].description) to \(target.description)" }
            return (
                Dialect.verdict(onCastOf: known[0], to: target), { "the cast of \(subject())" },
                { LanguageError("42846", "cannot cast \(subject())") }
            )
        }
    }

    private static func described(_ name: String, _ operands: [DialectType]) -> String {
        (operands.dropLast().map(\.description) + [name] + operands.suffix(1).map(\.description)).joined(separator: " ")
    }

    /// - Returns: the types for operands that have none, by position.
    private func admit(_ use: Use) throws -> [Int: DialectType] {
        let (verdict, subject, lack) = try self.judge(use)
        switch verdict {
        case .implemented(let choices): return choices
        case .ambiguous:
            if use.operands?.contains(where: self.gate.open.contains) ?? false { self.tolerate(subject()) }
        case .tolerated: self.tolerate(subject())
        case .absent, .nonexistent:
            self.gate.hasJudgedFailure = true
            throw verdict == .absent ? LanguageError.unsupported(subject()) : lack()
        }
        return [:]
    }

    func tolerate(_ subject: String) { self.gate.warn("PostgreSQL refuses \(subject), or treats it differently") }

    /// Where the translation has no way for something, only the table can tell whether PostgreSQL has one.
    private func refusal(of use: Use?, insteadOf error: LanguageError) -> LanguageError {
        guard !self.gate.hasJudgedFailure else { return error }
        self.gate.hasJudgedFailure = true
        guard let use, error.code == "42883" || error.code == "0A000" else { return error }
        for operand in use.operands ?? [] where self.gate.types[operand] == nil { _ = try? self.expression(operand) }
        guard let (verdict, subject, lack) = try? self.judge(use) else { return error }
        switch verdict {
        case .nonexistent: return lack()
        case .tolerated, .ambiguous: return error.code == "42883" ? error : lack()
        case .implemented, .absent: return error.code == "0A000" ? error : .unsupported(subject())
        }
    }

    // MARK: Comparisons

    /// `comparable`, for the subject of a comparison and all that it is compared with.
    func compared(_ name: String, _ values: [Expression], isSorting: Bool = false) throws -> [String] {
        var mixesTextAndNumbers = false
        var judged: Expression?
        // A list may have thousands of values, which are mostly alike.
        for other in values.dropFirst() where other.sql != "NULL" {
            if let judged, judged.type == other.type, judged.origin == other.origin { continue }
            judged = other
            if try self.admit(name, values[0], other, isSorting: isSorting) { mixesTextAndNumbers = true }
        }
        guard mixesTextAndNumbers, !self.definesSchema, !values.contains(where: { $0.origin == .stored }) else {
            return self.comparable(values, isSorting: isSorting)
        }
        // Only a stored column or a cast makes SQLite convert the other side.
        return zip(values, self.comparable(values, isSorting: isSorting)).enumerated().map { position, side in
            let (value, sql) = side
            guard sql == value.sql, value.type?.isNumber ?? false || position == 0 && !isSorting else { return sql }
            return "CAST(\(sql) AS \(value.type?.isNumber ?? false ? "NUMERIC" : "TEXT"))"
        }
    }

    /// - Returns: whether a text is compared with a number.
    private func admit(_ name: String, _ left: Expression, _ right: Expression, isSorting: Bool) throws -> Bool {
        let types = [left, right].map { $0.sql == "NULL" ? .untyped : self.loosened(DialectType($0.type)) }
        switch Dialect.verdict(onOperator: name == "!=" ? "<>" : name, types) {
        case .implemented, .ambiguous: return false
        case .absent: throw LanguageError.unsupported("operator \(Self.described(name, types))")
        case .nonexistent:
            if self.toleratesZero(right, for: left.type) || self.toleratesZero(left, for: right.type) { return false }
            throw LanguageError.noOperator(Self.described(name, types))
        case .tolerated: break
        }
        let isMixed = types.contains(.scalar(.text)) && types.contains(where: \.isNumber)
        let (number, text) = types[0].isNumber ? (left, right) : (right, left)
        let isMeant = Dialect.comparesAsMeant(
            numberIsColumn: number.origin != .computed, textIsColumn: text.origin != .computed, isSorting: isSorting)
        guard !isMixed || isMeant else { throw LanguageError.noOperator(Self.described(name, types)) }
        self.tolerate("operator \(Self.described(name, types))")
        return isMixed
    }

    // MARK: Places that ask for a type

    /// - Parameter type: the one that the client has declared, or else the one that the parameter's place asks for.
    func parameter(_ number: Int, as type: PostgresType?) -> Expression {
        guard let declared = self.gate.textParameters[number], let type, DialectType(type) != DialectType(declared)
        else {
            return Expression("?\(number)", type)
        }
        self.tolerate("a parameter of type \(declared.description) as a value of type \(type.description)")
        return self.cast(Expression("CAST(?\(number) AS TEXT)", .text), to: type)
    }

    /// Whether a value is a 0 that may stand for one of another type. If so, the client is warned.
    func toleratesZero(_ value: Expression, for type: PostgresType?) -> Bool {
        guard value.sql == "0", value.type == .int4, let type, Dialect.takesZero(DialectType(type)) else {
            return false
        }
        self.tolerate("0 as a value of type \(type.description)")
        return true
    }

    /// A column whose type is stored as text takes values of other types. To drivers, its parameters are texts.
    func noteStoring(_ value: Expression, as type: PostgresType) {
        let (given, wanted) = (DialectType(value.type), DialectType(type))
        let isStoredAsText = type.enumeration != nil || type.storedAsText != nil && !type.isArray
        guard isStoredAsText, given.base != nil, given != wanted, !value.sql.startsExactly(with: "?") else { return }
        self.tolerate("a value of type \(given.description) in a column of type \(wanted.description)")
    }

    /// A condition.
    func truth(_ node: Node) throws -> Expression {
        let value = try self.expression(node, expecting: .bool)
        let type = self.loosened(DialectType(value.type))
        guard type.base != nil, type != .scalar(.bool) else { return value }
        guard type.isNumber else {
            throw LanguageError("42804", "a condition must be of type boolean, not of type \(type.description)")
        }
        self.tolerate("a number as a condition")
        return value
    }

    /// For values that are to have one type, as the branches of a CASE or the columns of a UNION.
    func admitMixing(_ one: PostgresType?, _ other: PostgresType?) throws {
        let types = [one, other].map { self.loosened(DialectType($0)) }
        let verdict = Dialect.verdict(onMixing: types[0], types[1])
        guard verdict == .tolerated || verdict == .nonexistent else { return }
        let subject = "types \(types[0].description) and \(types[1].description)"
        guard verdict == .tolerated else { throw LanguageError("42804", "\(subject) cannot be matched") }
        self.tolerate("a mixture of the \(subject)")
    }

    /// For the right side of ANY and ALL, and for a value with a subscript.
    /// - Parameter code: PostgreSQL's, for a value that is no array.
    func admitArray(_ value: Expression, else code: String) throws {
        let type = self.loosened(DialectType(value.type))
        guard type.base != nil, !type.isArray else { return }
        guard type == .scalar(.text) else { throw LanguageError(code, "type \(type.description) is no array") }
        self.tolerate("a text as an array")
    }
}
