import NIOHTTP1

/// All buckets have one owner, so an access control list only says whether everybody may read.
enum CannedACL: String {
    case `private`
    case publicRead = "public-read"

    private static let everybody = "http://acs.amazonaws.com/groups/global/AllUsers"

    init(named name: String) throws(S3Error) {
        switch name {
        case "private", "bucket-owner-read", "bucket-owner-full-control": self = .private
        case "public-read": self = .publicRead
        case "public-read-write", "authenticated-read", "aws-exec-read", "log-delivery-write":
            throw .notImplemented("ACL \(name)")
        default: throw .invalidArgument("x-amz-acl must be private or public-read.")
        }
    }

    /// Takes the documents that mean the same as a canned ACL.
    init(_ document: XMLElement) throws(S3Error) {
        guard document.name == "AccessControlPolicy", let list = document.first("AccessControlList") else {
            throw .malformedXML
        }
        try document.allow(once: ["Owner", "AccessControlList"])
        try list.allow(once: [], repeated: ["Grant"])
        self = .private
        for grant in list.children {
            try grant.allow(once: ["Grantee", "Permission"])
            let grantee = grant.first("Grantee")
            try grantee?.allow(once: ["ID", "DisplayName", "URI"])
            switch (grantee?.first("ID")?.value, grantee?.first("URI")?.value, grant.first("Permission")?.value) {
            case (Exchange.ownerID, nil, "FULL_CONTROL"): break
            case (nil, Self.everybody, "READ"): self = .publicRead
            default: throw .notImplemented("grants other than READ for AllUsers")
            }
        }
    }

    init(setting: [UInt8]?) { self = setting == Self.publicRead.setting ? .publicRead : .private }
    var setting: [UInt8]? { self == .private ? nil : Array(self.rawValue.utf8) }

    var document: XMLText {
        func grant(_ permission: String, to type: String, _ fields: [(String, String)], in list: inout XMLText) {
            list.element("Grant") {
                let attributes = #" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="\#(type)""#
                $0.element("Grantee", attributes: attributes) {
                    for (name, value) in fields { $0.element(name, value) }
                }
                $0.element("Permission", permission)
            }
        }
        var document = XMLText()
        document.element("AccessControlPolicy", isRoot: true) {
            Exchange.owner(&$0, "Owner")
            $0.element("AccessControlList") {
                if self == .publicRead { grant("READ", to: "Group", [("URI", Self.everybody)], in: &$0) }
                grant(
                    "FULL_CONTROL", to: "CanonicalUser", [("ID", Exchange.ownerID), ("DisplayName", Exchange.ownerID)],
                    in: &$0)
            }
        }
        return document
    }
}
