import Formats
import Glibc
import Platform

/// The file `landmarks`. It is never synced and its errors are ignored, because the node is correct without it.
enum LandmarksFile {
    static func writer(directory: String) -> LatestWriter {
        let path = directory + "/" + Landmarks.fileName
        return LatestWriter(
            name: "landmarks",
            write: { bytes, _ throws(FileError) in
                let file = try Files.open(path + ".new", O_WRONLY | O_CREAT | O_TRUNC)
                defer { close(file) }
                try Files.write(file, bytes, at: 0, path: path + ".new")
                _ = rename(path + ".new", path)
            }, completion: { _, _ in })
    }

    static func read(directory: String) -> LandmarkTable {
        LandmarkTable(file: (try? Files.read(directory + "/" + Landmarks.fileName)) ?? [])
    }
}
