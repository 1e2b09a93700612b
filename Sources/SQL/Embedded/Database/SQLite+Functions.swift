import CSQLite

/// What a function of ours says where a statement has to end. Its SQLSTATE goes through SQLite in the message's text.
package struct FunctionError: Error {
    package var code: String
    package var message: String

    package init(_ code: String, _ message: String) {
        self.code = code
        self.message = message
    }

    private static let mark = "SQLSTATE "

    var text: String { "\(Self.mark)\(self.code) \(self.message)" }

    /// From what SQLite says after such an error.
    package init?(_ text: String) {
        guard text.hasPrefix(Self.mark) else { return nil }
        let rest = text.dropFirst(Self.mark.count)
        self.init(String(rest.prefix(5)), String(rest.dropFirst(6)))
    }
}

extension SQLiteConnection {
    /// SQLite keeps it until the connection is closed.
    private final class Function {
        let minimum: Int
        let body: ([SQLValue]) throws -> SQLValue
        init(_ minimum: Int, _ body: @escaping ([SQLValue]) throws -> SQLValue) {
            self.minimum = minimum
            self.body = body
        }
    }

    /// Adds a function to SQL.
    /// - Parameters:
    ///   - arguments: how many it takes; nil: any number.
    ///   - minimum: how many it has to be given, where that differs.
    package func define(
        _ name: String, arguments: Int? = nil, atLeast minimum: Int = 0, isConstant: Bool = true,
        _ body: @escaping ([SQLValue]) throws -> SQLValue
    ) throws(SQLiteError) {
        let flags = SQLITE_UTF8 | SQLITE_INNOCUOUS | (isConstant ? SQLITE_DETERMINISTIC : 0)
        let result = sqlite3_create_function_v2(
            self.handle, name, Int32(arguments ?? -1), flags,
            Unmanaged.passRetained(Function(minimum, body)).toOpaque(),
            { context, count, values in
                let function = Unmanaged<Function>.fromOpaque(sqlite3_user_data(context)!).takeUnretainedValue()
                do {
                    let arguments = (0..<Int(count)).map { SQLValue(values![$0]!) }
                    guard arguments.count >= function.minimum else {
                        throw FunctionError("42883", "the function has too few arguments")
                    }
                    try function.body(arguments).set(as: context!)
                } catch let error as FunctionError {
                    sqlite3_result_error(context, error.text, -1)
                } catch {
                    sqlite3_result_error(context, "\(error)", -1)
                }
            }, nil, nil, { Unmanaged<Function>.fromOpaque($0!).release() })
        guard result == SQLITE_OK else { throw self.error(result) }
    }
}

extension SQLiteConnection {
    private final class Order {
        let body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Int
        init(_ body: @escaping (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Int) { self.body = body }
    }

    /// Adds an order of texts, for COLLATE.
    /// - Parameter body: less than 0 where the first text comes before the second, 0 where they are alike.
    package func defineOrder(
        _ name: String, _ body: @escaping (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Int
    ) throws(SQLiteError) {
        let result = sqlite3_create_collation_v2(
            self.handle, name, SQLITE_UTF8, Unmanaged.passRetained(Order(body)).toOpaque(),
            { order, count, one, otherCount, other in
                let body = Unmanaged<Order>.fromOpaque(order!).takeUnretainedValue().body
                return Int32(
                    clamping: body(
                        UnsafeRawBufferPointer(start: one, count: Int(count)),
                        UnsafeRawBufferPointer(start: other, count: Int(otherCount))))
            }, { Unmanaged<Order>.fromOpaque($0!).release() })
        guard result == SQLITE_OK else { throw self.error(result) }
    }

    private final class RangeCheck {
        let least: Int64
        let greatest: Int64
        let error: FunctionError
        init(_ range: ClosedRange<Int64>, _ error: FunctionError) {
            self.least = range.lowerBound
            self.greatest = range.upperBound
            self.error = error
        }
    }

    /// Adds a function that returns NULL or an integer in `range` as it is, and fails for any other value. It allocates nothing.
    package func defineRangeCheck(_ name: String, _ range: ClosedRange<Int64>, _ error: FunctionError)
        throws(SQLiteError)
    {
        let result = sqlite3_create_function_v2(
            self.handle, name, 1, SQLITE_UTF8 | SQLITE_INNOCUOUS | SQLITE_DETERMINISTIC,
            Unmanaged.passRetained(RangeCheck(range, error)).toOpaque(),
            { context, _, values in
                let type = sqlite3_value_type(values![0])
                guard type != SQLITE_NULL else { return sqlite3_result_null(context) }
                let check = Unmanaged<RangeCheck>.fromOpaque(sqlite3_user_data(context)!).takeUnretainedValue()
                let number = sqlite3_value_int64(values![0])
                guard type == SQLITE_INTEGER, number >= check.least, number <= check.greatest else {
                    return sqlite3_result_error(context, check.error.text, -1)
                }
                sqlite3_result_int64(context, number)
            }, nil, nil, { Unmanaged<RangeCheck>.fromOpaque($0!).release() })
        guard result == SQLITE_OK else { throw self.error(result) }
    }

    private final class RealFunction {
        let body: (Double, Double) throws -> Double
        init(_ body: @escaping (Double, Double) throws -> Double) { self.body = body }
    }

    /// A value as a number. SQLite has no NaN: it is the text of that name.
    private static func real(_ value: OpaquePointer) -> Double {
        guard sqlite3_value_type(value) == SQLITE_TEXT, let text = sqlite3_value_text(value), text[0] == 78 else {
            return sqlite3_value_double(value)
        }
        return .nan
    }

    /// Adds a function of one or two floating-point numbers, which is called for each row of many: it makes no objects. The
    /// result is NULL where an argument is.
    /// - Parameter body: of one number the second is 0.
    package func defineReal(
        _ name: String, arguments: Int, _ body: @escaping (Double, Double) throws -> Double
    ) throws(SQLiteError) {
        let result = sqlite3_create_function_v2(
            self.handle, name, Int32(arguments), SQLITE_UTF8 | SQLITE_INNOCUOUS | SQLITE_DETERMINISTIC,
            Unmanaged.passRetained(RealFunction(body)).toOpaque(),
            { context, count, values in
                let (one, other) = (values![0]!, count > 1 ? values![1]! : values![0]!)
                guard sqlite3_value_type(one) != SQLITE_NULL, sqlite3_value_type(other) != SQLITE_NULL else {
                    return sqlite3_result_null(context)
                }
                let function = Unmanaged<RealFunction>.fromOpaque(sqlite3_user_data(context)!).takeUnretainedValue()
                do {
                    let result = try function.body(
                        SQLiteConnection.real(one), count > 1 ? SQLiteConnection.real(other) : 0)
                    guard result.isNaN else { return sqlite3_result_double(context, result) }
                    SQLValue.text("NaN").set(as: context!)
                } catch let error as FunctionError {
                    sqlite3_result_error(context, error.text, -1)
                } catch {
                    sqlite3_result_error(context, "\(error)", -1)
                }
            }, nil, nil, { Unmanaged<RealFunction>.fromOpaque($0!).release() })
        guard result == SQLITE_OK else { throw self.error(result) }
    }

    private final class Aggregate {
        let body: ([[SQLValue]]) throws -> SQLValue
        init(_ body: @escaping ([[SQLValue]]) throws -> SQLValue) { self.body = body }
    }
    /// The arguments of all rows so far.
    fileprivate final class Rows {
        var values: [[SQLValue]] = []
        var bytes = 0
    }
    private static let maxBytes = 64 << 20

    /// Adds an aggregate to SQL, which may look through a window.
    /// - Parameter body: gets the arguments of each row, in the order in which they came.
    package func defineAggregate(
        _ name: String, _ body: @escaping ([[SQLValue]]) throws -> SQLValue
    ) throws(SQLiteError) {
        let result = sqlite3_create_window_function(
            self.handle, name, -1, SQLITE_UTF8 | SQLITE_INNOCUOUS, Unmanaged.passRetained(Aggregate(body)).toOpaque(),
            { context, count, values in
                guard let place = Rows.place(context!, isNew: true) else { return sqlite3_result_error_nomem(context) }
                let rows = place.pointee?.takeUnretainedValue() ?? Rows()
                if place.pointee == nil { place.pointee = Unmanaged.passRetained(rows) }
                rows.bytes += (0..<Int(count)).reduce(0) { $0 + Int(sqlite3_value_bytes(values![$1])) + 32 }
                guard rows.bytes < SQLiteConnection.maxBytes else { return sqlite3_result_error_toobig(context) }
                rows.values.append((0..<Int(count)).map { SQLValue(values![$0]!) })
            },
            { context in
                SQLiteConnection.answer(context!)
                Rows.place(context!, isNew: false)?.pointee?.release()
            },
            { context in SQLiteConnection.answer(context!) },
            { context, _, _ in
                // Rows leave a window in the order in which they came.
                _ = Rows.place(context!, isNew: false)?.pointee?.takeUnretainedValue().values.removeFirst()
            }, { Unmanaged<Aggregate>.fromOpaque($0!).release() })
        guard result == SQLITE_OK else { throw self.error(result) }
    }

    private static func answer(_ context: OpaquePointer) {
        let aggregate = Unmanaged<Aggregate>.fromOpaque(sqlite3_user_data(context)!).takeUnretainedValue()
        let rows = Rows.place(context, isNew: false)?.pointee?.takeUnretainedValue()
        do {
            try aggregate.body(rows?.values ?? []).set(as: context)
        } catch let error as FunctionError {
            sqlite3_result_error(context, error.text, -1)
        } catch {
            sqlite3_result_error(context, "\(error)", -1)
        }
    }
}

/// What an aggregate keeps of the rows that came.
package protocol Accumulator: AnyObject {
    init()
    func add(_ arguments: [SQLValue]) throws
    /// Takes back a row that was added: it has left the window.
    func remove(_ arguments: [SQLValue]) throws
    var result: SQLValue { get throws }
}

extension SQLiteConnection {
    /// Adds an aggregate of one argument that is a window function as well. O(1) memory a group.
    package func defineAggregate<State: Accumulator>(_ name: String, _ kind: State.Type) throws(SQLiteError) {
        let factory = AccumulatorFactory(make: { State() })
        let result = sqlite3_create_window_function(
            self.handle, name, 1, SQLITE_UTF8 | SQLITE_INNOCUOUS, Unmanaged.passRetained(factory).toOpaque(),
            { context, _, values in
                AccumulatorFactory.use(context!) { try $0.add([SQLValue(values![0]!)]) }
            },
            { context in
                AccumulatorFactory.use(context!) { try $0.result.set(as: context!) }
                AccumulatorFactory.place(context!)?.pointee?.release()
            },
            { context in AccumulatorFactory.use(context!) { try $0.result.set(as: context!) } },
            { context, _, values in
                AccumulatorFactory.use(context!) { try $0.remove([SQLValue(values![0]!)]) }
            }, { Unmanaged<AccumulatorFactory>.fromOpaque($0!).release() })
        guard result == SQLITE_OK else { throw self.error(result) }
    }
}

/// SQLite keeps it until the connection is closed.
private final class AccumulatorFactory {
    private let make: () -> any Accumulator
    final class Box {
        let accumulator: any Accumulator
        init(_ accumulator: any Accumulator) { self.accumulator = accumulator }
    }
    init(make: @escaping () -> any Accumulator) { self.make = make }

    /// Where SQLite keeps the accumulator of this group of rows; zero at first.
    static func place(_ context: OpaquePointer) -> UnsafeMutablePointer<Unmanaged<Box>?>? {
        sqlite3_aggregate_context(context, Int32(MemoryLayout<Unmanaged<Box>?>.size))?.assumingMemoryBound(
            to: Unmanaged<Box>?.self)
    }

    static func use(_ context: OpaquePointer, _ body: (any Accumulator) throws -> Void) {
        guard let place = self.place(context) else { return sqlite3_result_error_nomem(context) }
        if place.pointee == nil {
            let factory = Unmanaged<AccumulatorFactory>.fromOpaque(sqlite3_user_data(context)!).takeUnretainedValue()
            place.pointee = Unmanaged.passRetained(Box(factory.make()))
        }
        do {
            try body(place.pointee!.takeUnretainedValue().accumulator)
        } catch let error as FunctionError {
            sqlite3_result_error(context, error.text, -1)
        } catch {
            sqlite3_result_error(context, "\(error)", -1)
        }
    }
}

extension SQLiteConnection.Rows {
    /// Where SQLite keeps them for this group of rows; zero at first.
    fileprivate static func place(
        _ context: OpaquePointer, isNew: Bool
    ) -> UnsafeMutablePointer<Unmanaged<SQLiteConnection.Rows>?>? {
        let size = Int32(MemoryLayout<Unmanaged<SQLiteConnection.Rows>?>.size)
        return sqlite3_aggregate_context(context, isNew ? size : 0)?.assumingMemoryBound(
            to: Unmanaged<SQLiteConnection.Rows>?.self)
    }
}

extension SQLValue {
    init(_ value: OpaquePointer) {
        switch sqlite3_value_type(value) {
        case SQLITE_INTEGER: self = .integer(sqlite3_value_int64(value))
        case SQLITE_FLOAT: self = .real(sqlite3_value_double(value))
        case SQLITE_TEXT:
            let start = sqlite3_value_text(value)
            let bytes = UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
            self = .text(String(decoding: bytes, as: UTF8.self))
        case SQLITE_BLOB:
            let start = sqlite3_value_blob(value)
            self = .blob(Array(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))))
        default: self = .null
        }
    }

    fileprivate func set(as context: OpaquePointer) {
        switch self {
        case .null: sqlite3_result_null(context)
        case .integer(let value): sqlite3_result_int64(context, value)
        case .real(let value): sqlite3_result_double(context, value)
        case .text(let value): sqlite3_result_text(context, value, Int32(value.utf8.count), sqlite_transient())
        case .blob(let value): sqlite3_result_blob(context, value, Int32(value.count), sqlite_transient())
        }
    }
}
