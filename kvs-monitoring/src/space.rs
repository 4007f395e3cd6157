//! Defines when a volume is nearly full, for the alert and for the tile of the overview.

/// The free share of each nearly full volume among those that `$selector` matches.
///
/// Writes fail when only the engine's reserve is free. The margin above it is a tenth of the volume, and at least two
/// segments. A larger margin would fire for a cache, which is evicted just above it.
macro_rules! low_space {
    ($selector:literal) => {
        concat! {
            "kvs_engine_disk_available_bytes", $selector, " / (kvs_engine_disk_capacity_bytes", $selector, " > 0)",
            " < 0.15 or ",
            "kvs_engine_disk_available_bytes", $selector, " / (kvs_engine_disk_capacity_bytes", $selector, " > 0) and ",
            "kvs_engine_disk_available_bytes", $selector, " < ",
            "clamp_max(kvs_engine_disk_capacity_bytes", $selector, " / 8, 256 * 2^20) + ",
            "clamp_min(kvs_engine_disk_capacity_bytes", $selector, " / 10, 16 * 2^20)"
        }
    };
}

pub(crate) use low_space;
