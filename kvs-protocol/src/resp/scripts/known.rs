//! Lists the Lua scripts that the server recognizes, each with its effect.

/// The effect of a script. The first argument of a lock script is the token of the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Script {
    /// Removes a lock.
    Release,
    /// Removes a lock; returns -1 if the key is missing.
    ReleasePresent,
    /// Removes the locks that have this token.
    ReleaseAll,
    /// Sets the time to live of a lock.
    Renew,
    /// Sets or extends a lock's time to live. A lock without an expiry is left unchanged.
    Extend,
    /// Like `Release`, but returns nil instead of 0.
    TryRelease,
    /// Like `Renew`, but returns nil instead of 0.
    TryRenew,
    /// Stores a lock if the key is missing, or renews it; returns nil if the lock has another token.
    TryLock,
    /// Stores a lock if the key is missing.
    Lock,
    /// Stores all locks if all keys are missing.
    LockAll,
    /// Renews all locks, but only if every lock has this token.
    ExtendAll,
    /// Adds to a counter, which expires a given number of seconds after it is created.
    CountInWindow,
    /// Increments an expiring counter; returns the new count and the time to live.
    Hit {
        /// Whether the script restarts the time to live if its first argument is `1`.
        restarts: bool,
        /// Whether a counter without an expiry is reset to one.
        resets_persistent: bool,
    },
    /// Adds to a counter, which expires a given number of seconds after it is created; returns the sum and the time to
    /// live.
    Consume,
    /// Returns a counter and its time to live.
    Hits,
    /// Removes all keys that match a pattern; returns their number.
    ClearMatching,
    /// Adds to a number.
    Add,
    /// Adds to a number if the key exists.
    AddToPresent,
}

/// The recognized scripts. Each text that a library sends has its own row, even if two texts differ only in white space
/// or quotes. The server can thus precompute the SHA-1 of each text, and `EVALSHA` works without `SCRIPT LOAD`.
pub(super) const KNOWN: &[(&str, Script)] = &[
    (include_str!("redis-py-release.lua"), Script::Release),
    (include_str!("redlock-py-release.lua"), Script::Release),
    (include_str!("python-redlock-release.lua"), Script::Release),
    (include_str!("node-redlock-unlock-3.1.2.lua"), Script::Release),
    (include_str!("redsync-delete-4.11.0.lua"), Script::Release),
    (include_str!("pottery-release.lua"), Script::Release),
    (include_str!("redsync-delete-4.12.1.lua"), Script::ReleasePresent),
    (include_str!("redis-py-reacquire.lua"), Script::Renew),
    (include_str!("redis-py-reacquire-8.2.0.lua"), Script::Renew),
    (include_str!("node-redlock-extend-3.1.2.lua"), Script::Renew),
    (include_str!("redsync-touch.lua"), Script::Renew),
    (include_str!("pottery-extend.lua"), Script::Renew),
    (include_str!("redis-py-extend.lua"), Script::Extend),
    (include_str!("redis-py-extend-8.2.0.lua"), Script::Extend),
    (include_str!("node-redlock-lock-3.1.2.lua"), Script::Lock),
    (include_str!("node-redlock-lock-4.2.0.lua"), Script::LockAll),
    (include_str!("node-redlock-lock-5.0.0-beta.1.lua"), Script::LockAll),
    (include_str!("node-redlock-extend-4.2.0.lua"), Script::ExtendAll),
    (include_str!("node-redlock-extend-5.0.0-beta.1.lua"), Script::ExtendAll),
    (include_str!("node-redlock-unlock-4.2.0.lua"), Script::ReleaseAll),
    (include_str!("node-redlock-unlock-5.0.0-beta.1.lua"), Script::ReleaseAll),
    (include_str!("limits-incr-expire.lua"), Script::CountInWindow),
    (include_str!("limits-clear-keys.lua"), Script::ClearMatching),
    (include_str!("rate-limit-redis-increment-3.0.0.lua"), Script::Hit { restarts: true, resets_persistent: false }),
    (include_str!("rate-limit-redis-increment-4.2.3.lua"), Script::Hit { restarts: true, resets_persistent: true }),
    (include_str!("rate-limit-redis-increment-6.0.1.lua"), Script::Hit { restarts: false, resets_persistent: true }),
    (include_str!("rate-limit-redis-get.lua"), Script::Hits),
    (include_str!("rate-limiter-flexible.lua"), Script::Consume),
    (include_str!("django-redis-incr.lua"), Script::AddToPresent),
    (include_str!("django-redis-incr-ignore-key-check.lua"), Script::Add),
    (include_str!("phpredis-session-unlock.lua"), Script::Release),
    (include_str!("snippet-release-single.lua"), Script::Release),
    (include_str!("snippet-release-short.lua"), Script::Release),
    (include_str!("snippet-extend-short.lua"), Script::Renew),
    (include_str!("spring-integration-obtain-6.5.1.lua"), Script::TryLock),
    (include_str!("spring-integration-renew.lua"), Script::TryRenew),
    (include_str!("spring-integration-unlink.lua"), Script::TryRelease),
    (include_str!("spring-integration-delete.lua"), Script::TryRelease),
];
