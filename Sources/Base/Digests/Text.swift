import COpenSSL

package enum Base64 {
    package static func encode(_ bytes: [UInt8]) -> String {
        let text = [UInt8](unsafeUninitializedCapacity: bytes.count / 3 * 4 + 5) { out, count in
            count = Int(EVP_EncodeBlock(out.baseAddress, bytes, Int32(bytes.count)))
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Nil for what is not padded base64.
    package static func decode(_ text: String) -> [UInt8]? {
        let text = Array(text.utf8)
        let padding = text.suffix(2).count { $0 == UInt8(ascii: "=") }
        guard text.count % 4 == 0, text.count < 1 << 20, !text.dropLast(padding).contains(UInt8(ascii: "=")) else {
            return nil
        }
        var length: Int32 = 0
        var bytes = [UInt8](unsafeUninitializedCapacity: text.count + 1) { out, count in
            length = EVP_DecodeBlock(out.baseAddress, text, Int32(text.count))
            count = max(0, Int(length))
        }
        guard length >= padding else { return nil }
        bytes.removeLast(padding)
        return bytes
    }
}

package enum Hexadecimal {
    private static let digits = Array("0123456789abcdef".utf8)

    package static func encode(_ bytes: some Sequence<UInt8>) -> String {
        String(decoding: bytes.flatMap { [Self.digits[Int($0 >> 4)], Self.digits[Int($0 & 15)]] }, as: UTF8.self)
    }
}
