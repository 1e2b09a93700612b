import CPgQuery
import SQLText

/// One column of a result.
package struct OutputColumn: Equatable, Sendable {
    package var name: String
    /// Nil: as SQLite says the column was declared; else text.
    package var type: PostgresType?
    /// A table's column that has no NULL, as it is.
    var isNeverNull = false
    /// Its type says nothing about its values: see `GateRecord.hasLooseValues`.
    var isLoose = false
    /// SQL that sorts it, where that is not the value itself.
    var key: String?

    package init(name: String, type: PostgresType? = nil) {
        self.name = name
        self.type = type
    }
}

/// One statement of a client, as SQLite and the server need it.
package struct Statement: Sendable {
    package enum Action: Sendable, Equatable {
        /// To be run. `writes`: in the lane, also where SQLite would call it a read (`FOR UPDATE`).
        case run(writes: Bool)
        case begin(Characteristics)
        /// SET TRANSACTION, or of all that the session begins from now on.
        case characterize(Characteristics, ofSession: Bool)
        case commit, rollback
        case savepoint(String)
        case release(String)
        case rollbackTo(String)
        case set(name: String, value: String?, isLocal: Bool)
        case show(String)
        /// No names: all.
        case setConstraints([ConstraintModes.Name], isDeferred: Bool)
        case resetAll
        case discard(Discarded)
        case prepare(name: String, text: String, types: [PostgresType])
        case execute(name: String, arguments: [String])
        /// Nil: all.
        case deallocate(String?)
        /// `text`: the query.
        case declare(cursor: String, text: String, isHeld: Bool)
        /// Nil: all rows that are left.
        case fetch(cursor: String, count: Int?, isMove: Bool)
        /// Nil: all.
        case close(cursor: String?)
        case copy(Copy)
        /// All pages of the database, out or in: `COPY kintsugi.pages`.
        case copyPages(isFrom: Bool)
        case vacuum
        case listen(String)
        /// Nil: to nothing any more.
        case unlisten(String?)
        case notify(channel: String, payload: String)
        /// How `sql` would run.
        case explain(PlanFormat)
        case createDatabase(String)
        case dropDatabase(String, ifExists: Bool)
        /// Has no meaning here, and does no harm.
        case nothing
        /// PostgreSQL's grammar refuses it: SQLite's may not.
        case native(LanguageError)

        package static func == (one: Action, other: Action) -> Bool { "\(one)" == "\(other)" }
    }

    /// What BEGIN and SET TRANSACTION ask for; nil: nothing is said.
    package struct Characteristics: Sendable {
        /// Its name, as PostgreSQL has it.
        package var isolation: String?
        package var isReadOnly: Bool?
    }

    package enum PlanFormat: String, Sendable { case text, json, xml, yaml }

    package struct Copy: Sendable, Equatable {
        package var isFrom = false
        /// The one that is written.
        package var table = ""
        package var drawsKey = false
        /// To: the query's SQL; from: the INSERT's.
        package var sql = ""
        package var columns: [OutputColumn] = []
        package var options: [String: String] = [:]
    }

    package enum Discarded: Sendable { case all, sequences, temporary }

    /// A table's text in SQLite's schema is exchanged. Its rows stay as they are.
    package struct Redefinition: Sendable {
        package var table: String
        package var definition: String
        /// The statement of `sql` that it comes before.
        package var place: Int
    }

    /// A table whose rows from before the statement are read after a part of it has written to the table.
    package struct FormerTable: Sendable {
        package var name: String
        /// SQL that makes the triggers which save its rows, and SQL that drops them.
        package var begin: [String] = []
        package var end: [String] = []
    }

    package var action: Action
    /// Run one after the other; the last one's rows are the result.
    package var sql: [String] = []
    /// The parts of a WITH that writes, each with one text in its `sql`. They run first, and the others read their rows by
    /// `pg_held(place, …)`.
    package var held: [Statement] = []
    package var formerTables: [FormerTable] = []
    /// The temporary table or view that it makes.
    package var temporary: String?
    /// What SQLite's ALTER TABLE lacks.
    package var redefinitions: [Redefinition] = []
    /// What the client is told when it is done: "SELECT", "INSERT 0", "CREATE TABLE". Counts are added by the server.
    package var tag: String
    package var countsRows = false
    /// The table that is changed.
    package var table: String?
    /// What must not fire, as the statement rewrites rows that PostgreSQL would neither update nor delete.
    package var disabledTriggers: [DisabledTriggers] = []
    /// The sequence that an INSERT draws from, where SQLite numbers the rows itself.
    package var draws: String?
    /// It leaves the key of some row to SQLite.
    package var drawsKey = false
    /// It changes a row only once: `pg_unchanged` tells whether it has.
    package var changesOnce = false
    /// What it has that PostgreSQL would refuse, each in one sentence.
    package var warnings: [String] = []
    /// The translator has found every column that it names.
    package var hasResolvedNames = false
    /// `NOWAIT`.
    package var isImpatient = false
    /// `SKIP LOCKED`.
    package var claimsWork = false
    /// Nil: all, as SQLite has them.
    package var columns: [OutputColumn]?
    /// By number, from 1.
    package var parameters: [Int: PostgresType] = [:]
    /// The highest number of a parameter, with a known type or not.
    package var parameterCount = 0

    package init(
        action: Action, sql: [String] = [], tag: String, countsRows: Bool = false, columns: [OutputColumn]? = nil,
        parameters: [Int: PostgresType] = [:]
    ) {
        self.action = action
        self.sql = sql
        self.tag = tag
        self.countsRows = countsRows
        self.columns = columns
        self.parameters = parameters
    }
}

/// PostgreSQL's SQL to SQLite's. One object for each text.
final class Translator {
    let schema: Schema
    /// The session's.
    let zone: Zone
    /// What is kept in the schema means the same to every session: there, moments are in UTC, except in views.
    var definesSchema = false
    /// See `zoned(_:_:)`.
    var zoneOverride: Bool?
    /// The query is kept as that of a materialized view.
    var storesQuery = false
    /// What is being translated will be stored, and older nodes have to run it.
    var writesLegacyForms: Bool { !self.schema.isCurrent && (self.definesSchema || self.storesQuery) }
    var checksOverflow = true
    /// A table that SQLite defined is in use. Its `INTEGER` columns may hold 64 bits.
    var readsWideIntegers = false
    /// The types of constants and parameters in the select lists of a UNION or its like.
    var constantTypes: [Node: PostgresType] = [:]
    var parameters: [Int: PostgresType] = [:]
    /// Relations that names may mean, the innermost query's last.
    var scopes: [[Relation]] = []
    var commonTables: [String: [OutputColumn]?] = [:]
    /// Those scopes that are a SELECT's. There a column is qualified even within a definition.
    var selecting: Set<Int> = []
    /// What `*` shows of joins with USING, by the relations of the innermost scope that they join.
    var joins: [(relations: Range<Int>, columns: [ShownColumn])] = []
    /// By scope: the first relation of the join whose condition is being translated.
    var joinStarts: [Int: Int] = [:]
    /// Functions in a select list that give more than one row: they become relations.
    var hoisted: [(source: String, alias: String)] = []
    /// Arrays whose elements a select list gives side by side, with their types, as `pg_zip` takes them.
    var unnested: [String] = []
    /// Calls that take in more than one row.
    var gatherings = 0
    /// Queries within expressions.
    var subqueries = 0
    var locksRows = false
    var claimsWork = false
    /// The subqueries in FROM that are being translated.
    var derivedTables = 0
    var lifted: LiftedQueries?
    var isImpatient = false
    /// A relation of "public" was asked for by name, and SQLite would take the temporary one.
    var namesHidden = false
    var namesTemporary = false
    /// Why SQLite would take one of the statement's names for another.
    var nameConflict: String?
    /// What the innermost query has outside its aggregates.
    var grouping = Grouping()
    /// Within one of GROUPING SETS: SQL of the keys that are in others alone, which are NULL.
    var ungrouped: Set<String>?
    /// The next query is a part of a recursive one: its numbers have the form that those computed of them have.
    var isRecursive = false
    /// The whole statement, and its WITH.
    var root: Node?
    var topLevelWith: UnsafeMutablePointer<PgQuery__WithClause>?
    /// See `Statement.held`.
    var held: [Statement] = []
    var writes = Writes()
    /// Names, in lower case, that SQLite may take for a query of a WITH where a table is meant. The translator's own are called q.
    var shadowed: Set<String> = ["q"]
    /// SQLite copies a query of a WITH for each use. The bytes of each with the copies in it, and of all copies so far.
    var commonBytes: [String: Int] = [:]
    var copiedBytes = 0
    /// How often each table is read.
    var reads: [String: Int] = [:]
    /// Those of the innermost query's WINDOW clause.
    var windows: [String: PgQuery__WindowDef] = [:]
    /// The clauses of function calls that have been translated, by the call's location.
    var consumed: [Int32: CallClauses] = [:]
    var hasVolatileCalls = false
    var parameterCount = 0
    /// The translated operands of the outermost expression that is under way. An operand is often looked at for its type first, and
    /// then translated in another way: without this, each level of nesting would double the work.
    var operands: [Node: [(expected: PostgresType?, result: Expression)]]?
    var gate = GateRecord()
    /// Nil unless `DependentColumns` asks for them.
    var dependentColumns: DependentColumns.Findings?
    /// See `noteMoment(_:of:)`.
    var fixedMoments: [Node: String] = [:]
    /// By the alias of a relation of the catalog in the innermost FROM: SQL for the names of the only tables that it needs.
    var focus: [String: [String]] = [:]
    /// Asked now and then whether the client still waits.
    var isCancelled: () -> Bool = { false }
    /// Of the table that is being created: columns whose values tell its rows apart.
    var newKeys: (table: String, isTemporary: Bool, primary: [String], unique: [[String]])?
    /// Tables that are changed, with foreign keys to what is gone.
    lazy var repairs = Removal(self.schema)
    private var depth = 0
    private let stack = StackAllowance(bytes: PostgresLanguage.stackBytes / 4 * 3)
    private var steps = 0
    private var bytes = 0

    struct Relation {
        var name: String
        /// Of a table, what SQLite calls it.
        var table = ""
        /// Nil: not known.
        var columns: [OutputColumn]?
        /// Of a table, those that are never NULL.
        var neverNull: Set<String> = []
        /// SQL of each column, where they are not called in SQLite as they are here; else empty.
        var expressions: [String] = []
        /// In PostgreSQL's catalog.
        var catalogName: String?
        /// See `Translator.focus`.
        var focus: [String]?
        /// SQL of the columns that a join has once for both its sides: those of USING.
        var shared: [String: Expression] = [:]
        /// A function that returns single values: its name also means its first column.
        var isScalar = false
        /// An outer join may find no row of it.
        var isOptional = false

        func sql(of column: Int) -> String {
            self.expressions.isEmpty
                ? "\(quoted(self.name)).\(quoted(self.columns![column].name))" : self.expressions[column]
        }
    }

    typealias ShownColumn = (sql: String, column: OutputColumn)

    init(_ schema: Schema, in zone: Zone) {
        self.schema = schema
        self.zone = zone
    }

    /// A statement may nest 900 levels, because SQLite takes expressions up to this depth. A deeper one fails with
    /// `54001`.
    ///
    /// SQLite before 3.46 stops earlier, with the same code: at about 18 nested calls or subqueries in expressions, or
    /// about 80 parentheses or consecutive operators on integers or text. Nested `concat` calls, `CASE` in `ELSE`,
    /// subqueries in `FROM`, and up to `maxFlatSteps` operators on other numbers count as one level there.
    static let maxDepth = 900
    /// Several times what the longest text has of expressions, relations and queries.
    private static let maxSteps = 2_000_000
    /// Of one expression's SQL, and of all that is produced along the way.
    private static let maxBytes = 32 << 20
    /// A `WITH` query counts toward this total at each use. A statement that exceeds it fails with `54001`.
    private static let maxTotalBytes = 256 << 20

    /// Counts SQL that is produced. What stands twice in its translation grows exponentially where it is nested.
    func spend(bytes: Int) throws {
        self.bytes += bytes
        guard bytes <= Self.maxBytes, self.bytes <= Self.maxTotalBytes else { throw LanguageError.tooComplex }
    }

    func isVolatile(_ sql: String) -> Bool { self.hasVolatileCalls && Volatile.occurs(in: sql) }

    func nested<Result>(_ body: () throws -> Result) throws -> Result {
        self.depth += 1
        defer { self.depth -= 1 }
        guard self.depth <= Self.maxDepth else {
            throw LanguageError("54001", "the statement is nested more than \(Self.maxDepth) levels deep")
        }
        guard !self.stack.isExceeded else { throw LanguageError("54001", "the statement is nested too deeply") }
        self.steps += 1
        guard self.steps <= Self.maxSteps else { throw LanguageError.tooComplex }
        if self.steps % 256 == 0, self.isCancelled() {
            throw LanguageError("57014", "canceling statement due to user request")
        }
        return try body()
    }
}

/// An expression in SQLite's SQL.
struct Expression {
    var sql: String
    /// Nil: not known, as of a text constant or NULL.
    var type: PostgresType?

    /// If `sql` is an overflow check: what it checks, and how many checks are nested there, with this one.
    var check: (calculation: String, depth: Int)?
    var calculation: Calculation?
    var origin = Origin.computed
    /// See `OutputColumn.isLoose`.
    var isLoose = false

    enum Origin {
        case computed
        /// A column of a query or a view.
        case derived
        /// A column of a table.
        case stored
    }

    /// SQLite converts the other side of a comparison for its own `CAST` as it does for a column.
    func origin(ofCast sql: String) -> Origin {
        if sql == self.sql { return self.origin }
        return sql == "CAST(\(self.sql) AS TEXT)" ? .derived : .computed
    }

    /// It is a column's name, and nothing is computed.
    var isColumn: Bool { self.sql.utf8.last == UInt8(ascii: "\"") }

    init(_ sql: String, _ type: PostgresType?) {
        self.sql = sql
        self.type = type
    }
}

extension Statement {
    /// `IF EXISTS` or `IF NOT EXISTS` leaves nothing to do. It takes a turn all the same: another session may have changed that.
    init(skipping tag: String) { self.init(action: .run(writes: true), tag: tag, columns: []) }
}
