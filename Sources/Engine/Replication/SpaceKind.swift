/// What a space holds, and so which protocol its clients speak. The numbers are in the catalog's log, for ever.
package enum SpaceKind: UInt8, Sendable, CaseIterable {
    case cache = 1
    case database = 2
    case files = 3
    /// Stock PostgreSQL, from protocol version 7 on.
    case postgres = 4
}
