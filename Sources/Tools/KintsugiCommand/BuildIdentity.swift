import CKintsugi

/// What this program was built from.
enum BuildIdentity {
    /// As `make build` wrote it into the binary; `unknown` after a plain `swift build`.
    static let commit = String(cString: kintsugi_commit())
}
