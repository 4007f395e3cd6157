//! Names the default image, and derives the tag and the pull policy from the name of an image.

use crate::crd::{ImagePullPolicy, KvsStoreSpec};

/// The server image of this release.
pub const DEFAULT_SERVER_IMAGE: &str = concat!("localhost/aryavarth/kvs-server:", env!("CARGO_PKG_VERSION"));

/// The tag of an image; `None` if it has no tag or only a digest.
#[must_use]
pub fn image_tag(image: &str) -> Option<&str> {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    let last = name.rsplit_once('/').map_or(name, |(_, last)| last);
    last.split_once(':').map(|(_, tag)| tag)
}

/// Whether an image is unpinned: it has no digest, and its tag is missing or `latest`.
pub fn is_floating(image: &str) -> bool {
    !image.contains('@') && matches!(image_tag(image), None | Some("latest"))
}

/// The pull policy of the spec, or else the API server's default for this image. A pod has the policy explicitly, so
/// that the API server adds no field to its template.
pub fn pull_policy(spec: &KvsStoreSpec, image: &str) -> ImagePullPolicy {
    let default = if is_floating(image) { ImagePullPolicy::Always } else { ImagePullPolicy::IfNotPresent };
    spec.image_pull_policy.unwrap_or(default)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_pull_policy_matches_kubernetes() {
        for (image, tag, policy) in [
            ("kvs", None, ImagePullPolicy::Always),
            ("kvs:latest", Some("latest"), ImagePullPolicy::Always),
            ("host:5000/kvs", None, ImagePullPolicy::Always),
            ("host:5000/kvs:1.2", Some("1.2"), ImagePullPolicy::IfNotPresent),
            ("kvs:1.2@sha256:00", Some("1.2"), ImagePullPolicy::IfNotPresent),
            ("kvs@sha256:00", None, ImagePullPolicy::IfNotPresent),
        ] {
            assert_eq!(image_tag(image), tag, "{image}");
            assert_eq!(pull_policy(&KvsStoreSpec::default(), image), policy, "{image}");
        }
    }
}
