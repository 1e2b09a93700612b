import Foundation
import Testing

/// The recorded shapes of JSON output, in `Tests/Fixtures/golden/json.txt`: one line for each field, with the types it may have.
///
/// A field that is not recorded may appear, because an addition breaks no program. To record new fields, run the tests with
/// `RECORD_GOLDEN=1` and review the difference. Recording only adds: widen a type by hand if it depends on timing.
enum Golden {
    /// By "output: path", such as `status: nodes[].id`. The types are null, boolean, integer, number, string, array, object,
    /// and absent.
    typealias Shapes = [String: Set<String>]

    static let isRecording = ProcessInfo.processInfo.environment["RECORD_GOLDEN"] != nil

    static func path(_ file: String) -> String {
        URL(fileURLWithPath: #filePath + "/../../Fixtures/golden/" + file).standardized.path
    }

    static func lines(of file: String) throws -> [String] {
        try String(contentsOfFile: self.path(file), encoding: .utf8).split(separator: "\n").map(String.init)
    }

    static func shapes(in file: String) throws -> Shapes {
        var shapes: Shapes = [:]
        for line in try self.lines(of: file) {
            let parts = line.components(separatedBy: " = ")
            shapes[parts[0]] = Set(parts[1].components(separatedBy: " | "))
        }
        return shapes
    }

    static func expect(_ name: String, _ outcome: Outcome, _ location: SourceLocation = #_sourceLocation) throws {
        let recorded = try self.shapes(in: "json.txt")
        var found: Shapes = [:]
        var objects: [(prefix: String, keys: Set<String>)] = []
        func visit(_ value: Any, at path: String) {
            found[path, default: []].insert(self.type(of: value))
            if let object = value as? [String: Any] { visitFields(of: object, prefix: path + ".") }
            for element in value as? [Any] ?? [] { visit(element, at: path + "[]") }
        }
        func visitFields(of object: [String: Any], prefix: String) {
            objects.append((prefix, Set(object.keys)))
            // Numbers as keys are data, such as nodes.
            for (key, value) in object { visit(value, at: prefix + (Int(key) == nil ? key : "*")) }
        }
        visitFields(of: try outcome.json(location), prefix: name + ": ")
        for path in Set(recorded.keys).union(found.keys) {
            for (prefix, keys) in objects where path.hasPrefix(prefix) {
                let key = String(path.dropFirst(prefix.count))
                let isField = !key.contains { ".[*".contains($0) }
                if isField, !keys.contains(key) { found[path, default: []].insert("absent") }
            }
        }
        guard !self.isRecording else { return try self.write(recorded.merging(found) { $0.union($1) }) }
        let unexpected = found.compactMap { path, types -> String? in
            let others = types.subtracting(self.accepted(by: recorded[path] ?? types))
            return others.isEmpty ? nil : "\(path) = \(others.sorted().joined(separator: " | "))"
        }
        #expect(unexpected.sorted() == [], "golden/json.txt records other types", sourceLocation: location)
    }

    /// A number may happen to be whole.
    static func accepted(by types: Set<String>) -> Set<String> {
        types.contains("number") ? types.union(["integer"]) : types
    }

    private static func type(of value: Any) -> String {
        if let number = value as? NSNumber {
            switch UInt8(number.objCType.pointee) {
            case UInt8(ascii: "c"): return "boolean"
            case UInt8(ascii: "d"), UInt8(ascii: "f"): return "number"
            default: return "integer"
            }
        }
        return value is NSNull ? "null" : value is String ? "string" : value is [Any] ? "array" : "object"
    }

    private static func write(_ shapes: Shapes) throws {
        let lines = shapes.map { "\($0.key) = \($0.value.sorted().joined(separator: " | "))\n" }
        try lines.sorted().joined().write(toFile: self.path("json.txt"), atomically: true, encoding: .utf8)
    }
}
