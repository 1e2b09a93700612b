import Pages
import SQLText

/// A conversion stops writes by a mark in the database's own pages (docs/decisions/0096-converting-a-database.md).
extension DatabaseSession {
    struct SchemaIdentity: Equatable {
        var connection: Int
        var cookie: SQLValue?
    }

    /// Gives the turn back if it throws. A turn's pages have every earlier commit, so no writer can miss the mark.
    func refuseIfFrozen(in turn: Turn) throws {
        guard let connection else { return }
        connection.file.show(turn.pages, isWritable: false)
        let schema = SchemaIdentity(
            connection: self.connections, cookie: connection.file.schema.map { .integer(Int64($0)) })
        guard schema != self.unfrozenSchema else { return }
        do {
            let marks = try self.conversionMarks()
            if !marks.isEmpty, try self.database.log.isFrozen(byOneOf: marks) { throw DatabaseError.frozen }
        } catch {
            self.turn = nil
            _ = try? self.database.leave(turn, written: [:])
            throw error
        }
        self.unfrozenSchema = schema
    }

    private func conversionMarks() throws -> [String] {
        guard let query = try self.statement(ConversionMark.query) else { return [] }
        defer { query.reset() }
        var names: [String] = []
        while try query.step() {
            if case .text(let name) = query[column: 0] { names.append(name) }
        }
        return names
    }
}
