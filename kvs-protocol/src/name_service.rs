//! Keeps a static program from loading the NSS modules of its host.
//!
//! glibc loads the modules that /etc/nsswitch.conf names, such as `myhostname` or `resolve`. They need the host's own
//! glibc, so they crash a program that has glibc linked in. The sources `files` and `dns` are a part of glibc itself.

/// Makes a static program resolve hosts only through /etc/hosts and DNS, and users only through /etc/passwd. Has no
/// effect on a dynamically linked program. Call it in `main`, before the first lookup.
pub fn use_built_in_sources() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "no crate wraps this function of glibc")]
    if cfg!(target_feature = "crt-static") {
        use std::ffi::{c_char, c_int};
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
        }
        // Without HOME, the standard library looks the home directory up in `passwd`.
        for (database, sources) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
            // SAFETY: the declaration matches <nss.h>, and both arguments are static C strings.
            unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        }
    }
}
