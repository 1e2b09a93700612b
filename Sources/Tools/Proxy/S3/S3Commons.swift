import S3Proxy

/// What all of a proxy's S3 requests share.
final class S3Commons {
    var lanes = S3LanePool()
    let links = S3Links()
    let budget = BodyBudget()
}
