import Glibc
import PostgresLanguage
import Testing

@Suite struct ParserThreadTests {
    /// Each client has a thread, and a process has 1,024 keys for what belongs to threads. Who finds none left may trap, as SwiftNIO
    /// does at its first look-up of a name.
    @Test func threadsThatComeAndGoLeaveKeys() throws {
        for _ in 0..<PTHREAD_KEYS_MAX {
            var thread = pthread_t()
            let result = pthread_create(
                &thread, nil,
                { _ in UnsafeMutableRawPointer(bitPattern: (try? PostgresLanguage.split("select 'é'; end").count) ?? 0)
                }, nil)
            try #require(result == 0)
            var statements: UnsafeMutableRawPointer?
            pthread_join(thread, &statements)
            try #require(Int(bitPattern: statements) == 2)
        }
        var key = pthread_key_t()
        try #require(pthread_key_create(&key, nil) == 0)
        pthread_key_delete(key)
    }
}
