//! Derives a warning and the release from the tag of the server's image. This module is pure.

pub use kvs_resources::image::image_tag;
use kvs_resources::image::is_floating;

/// Returns a warning if `image` is unpinned, because its tag may later point to another version.
pub(super) fn warning(image: &str) -> Option<String> {
    is_floating(image)
        .then(|| format!("image {image} names no version, so each start of a pod may run a different version"))
}

/// Whether the tag of an image names a release whose server rejects the settings of shards.
pub(super) fn predates_shards(image: &str) -> bool {
    let version = image_tag(image).unwrap_or_default().trim_start_matches('v');
    ["0.1.", "0.2.", "0.3."].iter().any(|release| version.starts_with(release))
}
