import Database
import PostgresLanguage
import SQLText

/// EXPLAIN: how SQLite would run a statement, in PostgreSQL's forms.
extension PostgresSession {
    private struct Step {
        var text: String
        var parts: [Step] = []

        /// Each line with how deep it stands.
        var lines: [(depth: Int, text: String)] {
            [(0, self.text)] + self.parts.flatMap { $0.lines.map { ($0.depth + 1, $0.text) } }
        }

        var json: String {
            let parts = self.parts.isEmpty ? "" : ", \"Plans\": [\(self.parts.map(\.json).joined(separator: ", "))]"
            return "{\"Node Type\": \(Functions.jsonString(self.text))\(parts)}"
        }

        var xml: String {
            let text = self.text.replacingExactly("&", with: "&amp;").replacingExactly("<", with: "&lt;")
                .replacingExactly(">", with: "&gt;")
            let parts = self.parts.isEmpty ? "" : "<Plans>\(self.parts.map(\.xml).joined())</Plans>"
            return "<Plan><Node-Type>\(text)</Node-Type>\(parts)</Plan>"
        }

        func yaml(_ indent: String) -> String {
            let plans = self.parts.map { "\n\(indent)  - " + $0.yaml(indent + "    ") }.joined()
            return "Node Type: \(Functions.jsonString(self.text))" + (plans.isEmpty ? "" : "\n\(indent)Plans:" + plans)
        }
    }

    func explain(
        _ prepared: Prepared, _ values: [SQLValue], _ format: Statement.PlanFormat, _ formats: [Int16], describes: Bool
    ) throws {
        self.beginUnit()
        try self.sql.beginReading()
        var rows: [(id: Int, parent: Int, text: String)] = []
        if let text = prepared.statement.sql.last, let plan = try self.sql.statement("EXPLAIN QUERY PLAN \(text)") {
            defer { plan.reset() }
            for (place, value) in values.enumerated() where place < plan.parameterCount {
                try plan.bind(value, at: place + 1)
            }
            while try plan.step() {
                let numbers = (0...1).map { Functions.integer(plan[column: $0]) }
                rows.append((numbers[0], numbers[1], Functions.text(plan[column: 3])))
            }
        }
        func steps(of parent: Int) -> [Step] {
            // A step has a higher number than the one it belongs to.
            rows.filter { $0.parent == parent && $0.id > parent }.map { Step(text: $0.text, parts: steps(of: $0.id)) }
        }
        let found = steps(of: 0)
        let root = found.count == 1 ? found[0] : Step(text: "Result", parts: found)
        let lines: [String] =
            switch format {
            case .text:
                root.lines.map { String(repeating: "  ", count: $0.depth) + ($0.depth > 0 ? "->  " : "") + $0.text }
            case .json: ["[{\"Plan\": \(root.json)}]"]
            case .xml:
                ["<explain xmlns=\"http://www.postgresql.org/2009/explain\"><Query>\(root.xml)</Query></explain>"]
            case .yaml: ["- Plan:\n    " + root.yaml("    ")]
            }
        if describes { self.describe(prepared.columns, formats) }
        for line in lines { try self.row(prepared.columns, formats) { _ in .text(line) } }
        self.complete("EXPLAIN")
    }
}
