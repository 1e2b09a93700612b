import Eventually

/// `eventually`, at a pace that suits a condition which starts a process.
func until(_ what: String, _ condition: () throws -> Bool) throws {
    try eventually(what, every: .milliseconds(100), condition)
}
