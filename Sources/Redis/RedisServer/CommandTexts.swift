import CKintsugi
import Cache

/// What COMMAND INFO and COMMAND DOCS say of each command, by its full name: taken from redis-server 7.0.15, and for later
/// commands from valkey-server, by `tools/command-texts`, and cut down to what there is here. They hold facts only: summaries are empty.
struct CommandTexts {
    private(set) var information: [[UInt8]: ReplyNotation] = [:]
    private(set) var documentation: [[UInt8]: ReplyNotation] = [:]

    /// In the table's order, without those that Redis does not have.
    static let names = CommandTable.specs.filter { $0.id != .kintsugi && $0.kind != .internal }.map {
        Array("\($0.name)".utf8)
    }
    static let all = CommandTexts()

    private init() {
        let known = Set(Self.names)
        let subcommands = Set(CommandTable.subcommands.map { Array("\($0.fullName)".utf8) })
        var count = 0
        let start = kintsugi_command_texts(&count)
        let lines = UnsafeRawBufferPointer(start: start, count: count).split(separator: 0x0a)
        for at in stride(from: 0, to: lines.count - 2, by: 3) {
            let name = Array(lines[at])
            guard known.contains(name) else { continue }
            self.addInformation(ReplyNotation(UnsafeRawBufferPointer(rebasing: lines[at + 1])), of: name, subcommands)
            self.addDocumentation(ReplyNotation(UnsafeRawBufferPointer(rebasing: lines[at + 2])), of: name, subcommands)
        }
    }

    private mutating func addInformation(_ text: ReplyNotation, of name: [UInt8], _ subcommands: Set<[UInt8]>) {
        var fields = text.elements
        let present = fields[9].elements.filter { subcommands.contains($0.elements[0].bytes) }
        // A command without any has an empty set there.
        if !fields[9].elements.isEmpty { fields[9] = .array(present) }
        self.information[name] = .array(fields)
        for subcommand in present { self.information[subcommand.elements[0].bytes] = subcommand }
    }

    private mutating func addDocumentation(_ text: ReplyNotation, of name: [UInt8], _ subcommands: Set<[UInt8]>) {
        var fields = text.elements
        if let at = fields.firstIndex(where: { $0.bytes == Array("subcommands".utf8) }) {
            let all = fields[at + 1].elements
            var present: [ReplyNotation] = []
            for at in stride(from: 0, to: all.count, by: 2) where subcommands.contains(all[at].bytes) {
                present += all[at...at + 1]
                self.documentation[all[at].bytes] = all[at + 1]
            }
            fields[at + 1] = .map(present)
        }
        self.documentation[name] = .map(fields)
    }
}
