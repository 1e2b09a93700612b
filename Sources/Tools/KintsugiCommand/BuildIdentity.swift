import CKintsugi

/// What this program was built from.
enum BuildIdentity {
    /// The release that this source is, or leads to. The changelog's first heading and the container files have it too.
    static let release = "0.10.0"
    /// As `make build` wrote it into the binary; `unknown` after a plain `swift build`.
    static let commit = String(cString: kintsugi_commit())
}
