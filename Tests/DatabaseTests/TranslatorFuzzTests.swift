import Replication
import Testing

/// Damaged statements are answered or refused, and never end the node. They are those of the transcripts, with tokens taken out,
/// repeated or exchanged; they are translated, and run on the tables that their transcript has made by then.
@Suite struct TranslatorFuzzTests {
    private static let extras = """
        ( ) () , * null default '' 0 -1 2147483648 9223372036854775807 1e400 0.5 'NaN' 'infinity' $1 $0 [1] [0:1] ::int ::numeric(2,5) \
        ::text[] ::jsonb ::interval ::date ::bytea ::regclass ::char(0) distinct lateral recursive variadic over() random() nextval('s') \
        array[] row() (select) (values(1)) t.* "" filter(where(true)) order_by_0 group_by_() limit_0 as_x(a,b,c) on_conflict_do_nothing \
        returning_* with_ordinality collate_"C" explain merge '{' '{1,null}' '[]' '-178956970_years' '0001-01-01'
        """.split(separator: " ").map { String($0.map { $0 == "_" ? " " : $0 }) }

    private static func tokens(_ statement: String) -> [String] {
        var (tokens, isQuoted) = ([""], false)
        for character in statement.split(separator: "\n").filter({ !$0.hasPrefix("--") }).joined(separator: " ") {
            if character == "'" { isQuoted.toggle() }
            if !isQuoted, " (),;".contains(character) {
                tokens += [String(character), ""]
            } else {
                tokens[tokens.count - 1].append(character)
            }
        }
        return tokens.filter { $0 != "" && $0 != " " && $0 != ";" }
    }

    private static func damaged(_ original: [String], with others: [[String]], _ random: inout Random) -> String {
        var tokens = original
        for _ in 0...random.below(2) where !tokens.isEmpty {
            let place = Int(random.below(UInt64(tokens.count)))
            let other = others.randomElement(using: &random)!
            let stretch = other.dropFirst(Int(random.below(UInt64(other.count)))).prefix(Int(random.below(5)) + 1)
            let constants = tokens.indices.filter { tokens[$0].first == "'" || tokens[$0].first?.isNumber == true }
            let extra = self.extras.randomElement(using: &random)!
            switch random.below(8) {
            case 0: tokens.removeSubrange(place..<min(tokens.count, place + stretch.count))
            case 1: tokens.insert(contentsOf: stretch, at: place)
            case 2: tokens[place] = stretch.first ?? ""
            case 3: tokens.insert(extra, at: place + 1)
            case 4: tokens[place] = extra
            case 5:
                // All that some brackets hold.
                guard let open = tokens[place...].firstIndex(of: "("), let close = tokens[open...].firstIndex(of: ")")
                else { continue }
                tokens.removeSubrange(open + 1..<close)
            case 6:
                tokens[constants.randomElement(using: &random) ?? place] =
                    "'\(TextPropertyTests.parts.randomElement(using: &random)!)'"
            default: tokens[constants.randomElement(using: &random) ?? place] = extra
            }
        }
        return tokens.joined(separator: " ")
    }

    @Test func damagedStatementsEndNoNode() async throws {
        let scripts = try ServerTests.transcripts.map { try ServerTests.transcript($0).map(\.statement) }
        let all = scripts.joined().map(Self.tokens).filter { !$0.isEmpty }
        var answered = 0
        try await fuzz("translator", rounds: 3) { random in
            var inputs = 0
            try await ServerTests.withServer { _, ports in
                let client = try WireClient(port: ports[0], options: "-c statement_timeout=2000")
                _ = try client.answer()
                for statement in scripts.randomElement(using: &random)! {
                    // Within the transcript's own transactions it goes on undisturbed.
                    guard try client.query(statement).status == "I" else { continue }
                    let tokens = Self.tokens(statement)
                    for _ in 0..<8 {
                        let text = Self.damaged(tokens, with: all, &random)
                        let answer = try client.query("begin; " + text)
                        #expect(!answer.errors.contains("XX000"), "\(text)")
                        if answer.errors.isEmpty { answered += 1 }
                        _ = try client.query("rollback")
                        inputs += 1
                    }
                }
            }
            return inputs
        }
        #expect(answered > 20)
    }
}
