import Files

/// The type of a file that a mount has written. It is derived at each read, so it follows renames: programs often write
/// under a temporary name.
enum ContentType {
    private static let extensionsByType = [
        "text/html": "html htm", "text/css": "css", "text/javascript": "js mjs", "text/plain": "txt log",
        "text/csv": "csv", "text/tab-separated-values": "tsv", "text/markdown": "md", "text/calendar": "ics",
        "text/vtt": "vtt", "application/json": "json map", "application/manifest+json": "webmanifest",
        "application/xml": "xml", "application/xhtml+xml": "xhtml", "application/atom+xml": "atom",
        "application/rss+xml": "rss", "application/yaml": "yaml yml", "application/toml": "toml",
        "application/wasm": "wasm", "application/pdf": "pdf", "application/epub+zip": "epub", "application/zip": "zip",
        "application/gzip": "gz tgz", "application/zstd": "zst", "application/x-xz": "xz",
        "application/x-bzip2": "bz2", "application/x-tar": "tar", "application/x-7z-compressed": "7z",
        "application/vnd.apache.parquet": "parquet", "application/vnd.apple.mpegurl": "m3u8",
        "application/vnd.openxmlformats-officedocument.wordprocessingml.document": "docx",
        "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet": "xlsx",
        "application/vnd.openxmlformats-officedocument.presentationml.presentation": "pptx",
        "image/png": "png", "image/jpeg": "jpg jpeg", "image/gif": "gif", "image/webp": "webp", "image/avif": "avif",
        "image/heic": "heic", "image/svg+xml": "svg", "image/vnd.microsoft.icon": "ico", "image/bmp": "bmp",
        "image/tiff": "tif tiff", "font/woff": "woff", "font/woff2": "woff2", "font/ttf": "ttf", "font/otf": "otf",
        "audio/mpeg": "mp3", "audio/mp4": "m4a", "audio/ogg": "ogg opus", "audio/flac": "flac", "audio/wav": "wav",
        "video/mp4": "mp4 m4v", "video/webm": "webm", "video/quicktime": "mov", "video/x-matroska": "mkv",
    ]

    private static let typesByExtension = Dictionary(
        uniqueKeysWithValues: Self.extensionsByType.flatMap { type, extensions in
            extensions.split(separator: " ").map { (String($0), type) }
        })

    /// Nil if S3 wrote the file, or its extension is unknown.
    static func of(_ file: FileDescription, at key: [UInt8]) -> String? {
        guard file.tag.parts == EntityTag.mountParts, let point = key.lastIndex(of: UInt8(ascii: ".")) else {
            return nil
        }
        return Self.typesByExtension[String(decoding: key[(point + 1)...], as: UTF8.self).lowercased()]
    }
}
