import NIOCore
import NIOHTTP1
import Terminal

struct Response {
    /// The page loads nothing from elsewhere. It may probe other nodes, to move there if its own fails.
    private static let policy =
        "default-src 'none'; style-src 'self'; script-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
        + "frame-ancestors 'none'; connect-src 'self' http://*:*/livez https://*:*/livez"

    var status: HTTPResponseStatus
    var headers: HTTPHeaders
    var body: ByteBuffer
    /// Events follow the body until the connection ends.
    var isStream = false

    init(_ status: HTTPResponseStatus = .ok, type: String, _ text: String) {
        self.status = status
        self.headers = [
            "content-type": type, "cache-control": "no-store", "x-content-type-options": "nosniff",
            "content-security-policy": Self.policy, "connection": "close",
        ]
        self.body = ByteBuffer(string: text)
    }

    static func json(_ value: some Encodable, _ status: HTTPResponseStatus = .ok) -> Response {
        Response(status, type: "application/json", encoded(value) + "\n")
    }

    static func error(_ status: HTTPResponseStatus, _ message: String) -> Response { .json(["error": message], status) }
}
