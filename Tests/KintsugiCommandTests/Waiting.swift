import Eventually

/// `eventually`, at a pace that suits a condition which starts a process.
func until(_ what: String, file: String = #fileID, line: Int = #line, _ condition: () throws -> Bool) throws {
    try eventually(what, every: .milliseconds(200), file: file, line: line, condition)
}

/// The first result that is not nil.
func awaited<Value>(
    _ what: String, every interval: Duration = .milliseconds(200), file: String = #fileID, line: Int = #line,
    _ find: () throws -> Value?
) throws -> Value {
    var found: Value?
    try eventually(what, every: interval, file: file, line: line) {
        found = try find()
        return found != nil
    }
    return found!
}
