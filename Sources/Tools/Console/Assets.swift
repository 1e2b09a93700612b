import ConsoleAssets
import Terminal

/// The files of `Sources/Tools/ConsoleAssets/web`, which are compiled into the binary.
package enum Assets {
    static func text(_ name: String) -> String? { kintsugi_console_asset(name).map { String(cString: $0) } }

    static func response(_ name: String) -> Response? {
        let types = [".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".yaml": "application/yaml"]
        guard let text = Self.text(name), let type = types.first(where: { name.hasSuffix($0.key) }) else { return nil }
        return Response(type: "\(type.value); charset=utf-8", text)
    }

    /// A drill's report: one HTML file with the result, and the console's code to draw it.
    package static func reportPage(_ result: some Encodable) -> String {
        // "<" occurs only in JSON's strings, where the escape keeps it from ending the element.
        let json = encoded(result).unicodeScalars.map { $0 == "<" ? "\\u003c" : String($0) }.joined()
        let scripts = ["seam.js", "views.js", "report.js"].compactMap(Self.text).joined(separator: "\n")
        return """
            <!doctype html>
            <html lang="en">
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:">
            <title>Kintsugi drill</title>
            <link rel="icon" href="data:,">
            <style>\(Self.text("style.css")!)</style>
            <main id="main"></main>
            <script type="application/json" id="result">\(json)</script>
            <script>\(scripts)</script>
            </html>

            """
    }
}
