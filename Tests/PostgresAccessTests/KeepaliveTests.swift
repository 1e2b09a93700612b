import PostgresAccess
import Testing

@Suite struct KeepaliveTests {
    @Test(arguments: [
        ("", 50), ("-c tcp_keepalives_idle=2 -ctcp_keepalives_count=1", 7), ("--TCP-keepalives-idle=2\\ min", 140),
        ("-c tcp_keepalives_idle=0 -c tcp_keepalives_count=-1 = -", 50), ("-c tcp_user_timeout=1.5min", 90),
        ("-c tcp_keepalives_idle=99999999999999999999d", 32787), ("-c app.x=a\\ tcp_keepalives_idle=1", 50),
    ])
    func aLoginsOptionsSetTheSilence(options: String, seconds: Int) {
        #expect(KeepaliveSettings(login: ["options": options]).silenceMilliseconds == seconds * 1000)
    }
}
