//! Derives a warning from the tag of the server's image. This module is pure.

use kvs_resources::image::is_floating;

/// Returns a warning if `image` is unpinned, because its tag may later point to another version.
pub(super) fn warning(image: &str) -> Option<String> {
    is_floating(image)
        .then(|| format!("image {image} names no version, so each start of a pod may run a different version"))
}
