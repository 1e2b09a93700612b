/// The arguments of `KINTSUGI USER`. Spaces are separated by commas.
extension UserRequest {
    init(words: [String]) throws(AdminError) {
        func spaces(_ word: String) -> [String] { word.split(separator: ",").map(String.init) }
        switch (words.first?.uppercased(), words.count) {
        case ("LIST", 1): self = .list
        case ("ADD", 4...5):
            self = .add(name: words[1], spaces: spaces(words[2]), can: words[3], password: words.dropFirst(4).first)
        case ("GRANT", 4): self = .grant(name: words[1], spaces: spaces(words[2]), can: words[3])
        case ("PASSWD", 2...3): self = .setPassword(name: words[1], password: words.dropFirst(2).first, keepsOld: false)
        case ("ADD-PASSWD", 2...3):
            self = .setPassword(name: words[1], password: words.dropFirst(2).first, keepsOld: true)
        case ("DROP-OLD-PASSWD", 2): self = .dropOldPassword(name: words[1])
        case ("RULES", 3...): self = .setRules(name: words[1], space: words[2], rules: Array(words[3...]))
        case ("REMOVE", 2...): self = .remove(names: Array(words[1...]), skipsUnknown: false)
        case ("REMOVE-ANY", 2...): self = .remove(names: Array(words[1...]), skipsUnknown: true)
        case ("EXPORT", 1): self = .export
        case ("IMPORT", 2): self = .import(blob: words[1], replaces: false)
        case ("IMPORT", 3) where words[2].uppercased() == "REPLACE": self = .import(blob: words[1], replaces: true)
        default:
            throw .refused(
                "usage: KINTSUGI USER LIST | ADD name spaces right [password] | GRANT name spaces right | PASSWD name [password] | ADD-PASSWD name [password] | DROP-OLD-PASSWD name | RULES name space rule… | REMOVE name… | REMOVE-ANY name… | EXPORT | IMPORT blob [REPLACE]"
            )
        }
    }

    var words: [String] {
        switch self {
        case .add(_, _, _, let password?), .setPassword(_, let password?, _): self.publicWords + [password]
        case .setRules(let name, let space, let rules): ["RULES", name, space] + rules
        case .import(let blob, let replaces): ["IMPORT", blob] + (replaces ? ["REPLACE"] : [])
        case .list, .add, .grant, .setPassword, .dropOldPassword, .remove, .export: self.publicWords
        }
    }

    /// Without anything that is, or may be, a secret.
    var publicWords: [String] {
        switch self {
        case .list: ["LIST"]
        case .add(let name, let spaces, let can, _): ["ADD", name, spaces.joined(separator: ","), can]
        case .grant(let name, let spaces, let can): ["GRANT", name, spaces.joined(separator: ","), can]
        case .setPassword(let name, _, let keepsOld): [keepsOld ? "ADD-PASSWD" : "PASSWD", name]
        case .dropOldPassword(let name): ["DROP-OLD-PASSWD", name]
        case .setRules(let name, _, _): ["RULES", name]
        case .remove(let names, let skipsUnknown): [skipsUnknown ? "REMOVE-ANY" : "REMOVE"] + names
        case .export: ["EXPORT"]
        case .import(_, let replaces): replaces ? ["IMPORT", "REPLACE"] : ["IMPORT"]
        }
    }
}
