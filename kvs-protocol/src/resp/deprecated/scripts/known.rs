//! Lists the Lua scripts that the server recognizes, each with its effect. The texts belong to their libraries, so
//! the list has only their digests.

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

/// The digests of one text of a script.
pub(super) struct Known {
    /// The SHA-1 of the text as its library sends it. With this digest, `EVALSHA` works without `SCRIPT LOAD`.
    pub(super) exact: &'static str,
    /// The SHA-1 of the text without white space and semicolons, in lower case, and with `"` in place of `'`.
    pub(super) normalized: &'static str,
    pub(super) script: Script,
}

const fn known(exact: &'static str, normalized: &'static str, script: Script) -> Known {
    Known { exact, normalized, script }
}

/// The recognized scripts. Each text that a library sends has its own row. For a text in the file `script`, the digests
/// are the output of `sha1sum <script` and of `tr -d '[:space:];' <script | tr "'A-Z" '"a-z' | sha1sum`.
pub(super) const KNOWN: &[Known] = &[
    // redis-py-release
    known("c3f8721cbb97f72bc19e972846bd7aaf91901658", "1f37489385113287b5c4277ce97ce91eee27e161", Script::Release),
    // redlock-py-release
    known("4e92fdc63815b3a0a2dd1c1df3694de73607c88d", "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", Script::Release),
    // python-redlock-release
    known("fc03c85cef965af38f17fef05d68cc66c7d85c96", "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", Script::Release),
    // node-redlock-unlock-3.1.2
    known("cf0e94b2e9ffc7e04395cf88f7583fc309985910", "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", Script::Release),
    // redsync-delete-4.11.0
    known("00583931c4e4d483f6233879c133c71ed5393f9d", "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", Script::Release),
    // pottery-release
    known("a4aada0b36710970eedaaaeec4a6b7d8c78c4f80", "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", Script::Release),
    // redsync-delete-4.12.1
    known(
        "e950836ed1e694540c503ef9972b8de518044d3b",
        "08e2de7fbde503fa8f7733707d5ece3d6d804efd",
        Script::ReleasePresent,
    ),
    // redis-py-reacquire
    known("1cac51482acf5858da00f6d685d68f886cd6b6b2", "add55a5216bb8b2ac89d381b43cab17e01074ac9", Script::Renew),
    // redis-py-reacquire-8.2.0
    known("86adac77e1e4eac7090cbbe12386ad98a2b4124c", "505b4fd89e892e83b7df5eab3edc6b6e7050197c", Script::Renew),
    // node-redlock-extend-3.1.2
    known("a7aba3bc5d6e99b3003da8b9d80a63b9f4092ecf", "176c4cdf6099774baa754c4892167064ec752ab7", Script::Renew),
    // redsync-touch
    known("d75bb8b5bd13532ddedd17762e772346e39b321e", "176c4cdf6099774baa754c4892167064ec752ab7", Script::Renew),
    // pottery-extend
    known("ba015a80261b616e7a62d35df0b8e3edbe6c9414", "176c4cdf6099774baa754c4892167064ec752ab7", Script::Renew),
    // redis-py-extend
    known("a4e8783852e6b949f9ef3a97212805108459a890", "549c5774470b9ecc1a0f48a2fea86a36eb945186", Script::Extend),
    // redis-py-extend-8.2.0
    known("f335028e570b0f7f958d558097d9857b8dd9b09b", "4ef8b6a426f51c2967f283605724f93d3c63631e", Script::Extend),
    // node-redlock-lock-3.1.2
    known("862f31bf38e9b63ce28d6e9e5143551bb34ef981", "ab598d8e2ae31e26818ef73d656ee6c5bb160d0b", Script::Lock),
    // node-redlock-lock-4.2.0
    known("e5a322e2634ef59a516e8ea150cb085afafee684", "c329705f2b68d4592be1f8ed3dea03120825ed4a", Script::LockAll),
    // node-redlock-lock-5.0.0-beta.1
    known("96da70f7716f27d278a5218544df37fd8b0a5e4c", "c329705f2b68d4592be1f8ed3dea03120825ed4a", Script::LockAll),
    // node-redlock-extend-4.2.0
    known("ce46f80993d5dac20dd066eb301a4e37994bdbed", "0cd045d915142230ce3f35a5920143619d6e81ac", Script::ExtendAll),
    // node-redlock-extend-5.0.0-beta.1
    known("aed6f382e410db8ba7926d4e5e9aab410bf2a78a", "0cd045d915142230ce3f35a5920143619d6e81ac", Script::ExtendAll),
    // node-redlock-unlock-4.2.0
    known("0f0f23b9048b36752b5be114f357ba083449f908", "e9e0b1feeacf454408b38b4d246d95dbeacaedfd", Script::ReleaseAll),
    // node-redlock-unlock-5.0.0-beta.1
    known("e4612211c9f8f51c257e26e056b0a654b3187242", "e9e0b1feeacf454408b38b4d246d95dbeacaedfd", Script::ReleaseAll),
    // limits-incr-expire
    known(
        "628bd136a573a06b346879695681af12ccef300f",
        "07fb666ba80ab17d44c5c03a26fc8702dd81c053",
        Script::CountInWindow,
    ),
    // limits-clear-keys
    known(
        "f2994557f1daca13bfef97c2a31ca4b174e031ca",
        "a92965d77a1224924375aba1b664c5a5a3d23e99",
        Script::ClearMatching,
    ),
    // rate-limit-redis-increment-3.0.0
    known(
        "3f424a504987d231baa2e19159bb5def8ad32f87",
        "4c9aed8d2081e38859d55b6cbe1191cbcb50d255",
        Script::Hit { restarts: true, resets_persistent: false },
    ),
    // rate-limit-redis-increment-4.2.3
    known(
        "81dbecea94d2d10514719b20ed51faf711529d9d",
        "d3eda45632c280d3ae2c272d2bda6fd1de686c6c",
        Script::Hit { restarts: true, resets_persistent: true },
    ),
    // rate-limit-redis-increment-6.0.1
    known(
        "895b92e1712734e1b464999be23953485475357b",
        "288a92ea1b80d92d6bf180fe66fd763df3ad2218",
        Script::Hit { restarts: false, resets_persistent: true },
    ),
    // rate-limit-redis-get
    known("6aeb97ed6086dcdeafdc6fda3999a0d0e38ec96a", "ae3bf9d7136eb5c59fb518d2934a78fc0c7f103d", Script::Hits),
    // rate-limiter-flexible
    known("a1de965f42e177aa339706bd580f049065eca79a", "305c180e123daf7bba05939ca08e69fc75eab9fa", Script::Consume),
    // django-redis-incr
    known("f4a7da3e5d8ea3b46642af08427151cae0190400", "1c1d9dfdbb2aa7724ba47daf26787264ab16b7f5", Script::AddToPresent),
    // django-redis-incr-ignore-key-check
    known("4d15273b16b10c15e1d9202cbe93c959ab7d250b", "54c59373884bb9b001e9d8be194888374dee6ace", Script::Add),
    // phpredis-session-unlock
    known("b70c2384248f88e6b75b9f89241a180f856ad852", "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", Script::Release),
    // snippet-release-single
    known("e9f69f2beb755be68b5e456ee2ce9aadfbc4ebf4", "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", Script::Release),
    // snippet-release-short
    known("08782137c8358e2fede877aa6fa70109ca306cec", "32d6fd580cdceb6f529d9a7af0fea145cea58101", Script::Release),
    // snippet-extend-short
    known("9352e91107b43434874173104edc9681ed08d5ed", "8562ab51ecc585c5198ea9ffaa506c4ca4895d8e", Script::Renew),
    // spring-integration-obtain-6.5.1
    known("175897a4e379e99e79a54937be09226f76cdcfe5", "a7ad552197e9f20f2520561430a3464ae4600e84", Script::TryLock),
    // spring-integration-renew
    known("879e0f7b8d83c3266d4e996627438c05dbda0b89", "3387f32275b828f6b623b88e1a0a6c8ba72ca352", Script::TryRenew),
    // spring-integration-unlink
    known("f0f9038aa2b6d6c3436c72d147573ea2a58f0ef2", "6f8380057160e342f1964ab82867258202e8a7c8", Script::TryRelease),
    // spring-integration-delete
    known("356d97191f2b63031781ccc0e8e82f02e1995a90", "395b585e352f2515fd4f81d7eb6124848cbd331e", Script::TryRelease),
    // documented-release
    known("0ab6683956864077e1153af885a4d23282132c1a", "cdb3ff1873bd5cf0496845143326bbb4e923cce3", Script::Release),
    // documented-extend
    known("659284d056f0675ea04d4873709606daac40d369", "3b080ac445fc43dca5be680849c6cee04125de57", Script::Renew),
];
