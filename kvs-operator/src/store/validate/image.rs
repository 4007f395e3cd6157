//! Derives the default pull policy, a warning and the release from the tag of the server's image. This module is pure.

use crate::crd::ImagePullPolicy;

/// Returns a warning if `image` is unpinned, because its tag may later point to another version.
pub(super) fn warning(image: &str) -> Option<String> {
    is_floating(image)
        .then(|| format!("image {image} names no version, so each start of a pod may run a different version"))
}

/// Whether an image is unpinned: it has no digest, and its tag is missing or `latest`.
fn is_floating(image: &str) -> bool {
    !image.contains('@') && matches!(image_tag(image), None | Some("latest"))
}

/// The tag of an image; `None` if it has no tag or only a digest.
#[must_use]
pub fn image_tag(image: &str) -> Option<&str> {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    let last = name.rsplit_once('/').map_or(name, |(_, last)| last);
    last.split_once(':').map(|(_, tag)| tag)
}

/// Whether the tag of an image names a release whose server rejects the settings of shards.
pub(super) fn predates_shards(image: &str) -> bool {
    let version = image_tag(image).unwrap_or_default().trim_start_matches('v');
    ["0.1.", "0.2.", "0.3."].iter().any(|release| version.starts_with(release))
}

/// The API server's default pull policy for this image. The operator sets the policy explicitly, so that the API server
/// adds no field to the pod template.
pub(super) fn default_pull_policy(image: &str) -> ImagePullPolicy {
    if is_floating(image) { ImagePullPolicy::Always } else { ImagePullPolicy::IfNotPresent }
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
            assert_eq!(default_pull_policy(image), policy, "{image}");
        }
    }
}
