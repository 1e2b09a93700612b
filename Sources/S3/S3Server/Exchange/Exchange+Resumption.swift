import Accounts
import Chunks
import Files
import NIOHTTP1
import Replication
import S3Proxy

/// Downloads that a proxy resumes after another node has failed. The request is served as it was signed, and then the bytes that the
/// client has are left out. So an offset never leads beyond a signed range.
extension Exchange {
    private var resumption: (mark: DownloadMark, offset: UInt64)? {
        guard self.request.method == .GET, case .resume(let mark, let offset)? = self.proxy?.signed.note else {
            return nil
        }
        return (mark, offset)
    }

    /// An earlier version or an expired signature is more than the request itself may have. So the proxy's user needs the right.
    private func trustedMark(in bucket: Bucket?) -> DownloadMark? {
        guard let bucket, self.proxy?.has(.read, in: bucket) == true else { return nil }
        return self.resumption?.mark
    }

    /// The time at which the request's signature has to be valid. A download may take longer than that lasts.
    func timeOfArrival(in bucket: Bucket?) -> Timestamp {
        self.trustedMark(in: bucket).map { Timestamp(seconds: Int64($0.begunAt)) } ?? .now
    }

    func keepVersionOfDownload(in bucket: Bucket) {
        guard let version = self.trustedMark(in: bucket)?.version, !self.request.has("versionId") else { return }
        self.request.query.append((name: "versionId", value: Array(version.description.utf8)))
    }

    /// - Returns: what is to be sent of the object, and the headers that tell a proxy so.
    func download(of found: FoundObject, in bucket: Bucket) async throws -> (FoundObject, [(String, String)]) {
        // A proxy keeps a small answer until it is complete.
        guard self.proxy != nil, self.request.method == .GET, found.length > S3Service.smallBytes else {
            return (found, [])
        }
        let file = found.file
        let numbers = [bucket.group.rawValue, file.modified.nanoseconds, file.size, found.offset, found.length]
        let contents = Hash128(ofLines: ["\(file.tag)"] + numbers.map { "\($0)" })
        guard let (mark, offset) = self.resumption else {
            let now = UInt32(clamping: Timestamp.now.seconds)
            let mark = DownloadMark(contents: contents, version: found.notes.version, begunAt: now)
            return (found, [(ProxyNote.header, NodeNote.download(mark).text)])
        }
        guard mark.contents == contents, offset < found.length else { throw S3Error.preconditionFailed }
        let range = FileRange.from(found.offset + offset, last: found.offset + found.length - 1)
        let rest = try await self.lookAtTarget(range, limit: S3Service.pieceBytes, in: bucket)
        guard rest.file.number == file.number else { throw FilesFailure.refused(.changed) }
        return (rest, [(ProxyNote.header, NodeNote.resumed(offset: offset).text)])
    }
}
