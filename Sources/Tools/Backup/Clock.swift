import Glibc

/// The time as manifests, read marks and the schedule have it.
package func secondsSince1970() -> UInt32 { UInt32(clamping: time(nil)) }
