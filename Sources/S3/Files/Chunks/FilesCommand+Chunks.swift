extension FilesCommand {
    /// The chunks that get their names if the command takes effect.
    package var newChunks: [Chunk] {
        switch self {
        case .write(let source, _, _, _): source.newChunks
        case .pack(let packs, _): packs.map(\.chunk)
        case .relocate(let relocation, _): [relocation.chunk].compactMap { $0 }
        case .restore(let entries, _, _): entries.flatMap { $0.contents.newChunks }
        case .leased(_, .patch(let patch)): ([patch.data] + patch.sources).flatMap(\.newChunks)
        case .numbered(_, let command): command.newChunks
        case .proxied(let command): command.change?.newChunks ?? []
        case .claim, .settle, .spread, .locate, .place, .whole, .discard, .describe, .remove, .unlink, .rename,
            .beginUpload, .completeUpload, .abortUpload, .setting, .snapshot, .dropSnapshot, .release, .dismiss,
            .openSession, .closeSession, .amend, .configure, .removeVersions, .close, .leased, .pin:
            []
        }
    }
}

extension ContentSource {
    fileprivate var newChunks: [Chunk] {
        switch self {
        case .chunks(let chunks, _): chunks
        case .several(let sources): sources.flatMap(\.newChunks)
        case .bytes, .file, .parts, .zeros, .inode: []
        }
    }
}
