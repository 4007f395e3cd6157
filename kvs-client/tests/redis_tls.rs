//! Tests TLS with a real Redis server, with the kinds of certificates that the program `openssl` creates.

use std::process::Command;

use crate::support::redis::{Redis, run_commands, servers};
use crate::support::{Outcome, Server, free_address, run};

/// Creates the files. The certificates of `ca` and `forger` have the same name, and `own` is self-signed too; all three
/// are marked as a CA. `openssl x509` writes version 1 for a certificate without extensions.
const CERTIFICATES: &str = r#"
new="-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
root() { openssl req -x509 $new -subj /CN=$2 -keyout $1.key -out $1.crt; }
sign() {
  openssl req $new -subj /CN=$1 -keyout $1.key |
    openssl x509 -req -CA $2.crt -CAkey $2.key -set_serial 1 -days $3 ${4:+-extfile <(echo $4)} -out $1.crt
}
root ca ca; root forger ca; root own own
sign plain ca 1; sign expired ca -1; sign forged forger 1
sign nameless ca 1 keyUsage=digitalSignature; sign named ca 1 subjectAltName=DNS:redis.example
mkdir trusted; cp ca.crt plain.key trusted; cat plain.crt plain.key > both.pem
"#;

/// Redis with a TLS port, a store, and the directory with the files.
struct Setup {
    redis: Redis,
    server: Server,
    directory: tempfile::TempDir,
    port: u16,
}

impl Setup {
    fn new() -> Self {
        let (redis, server, directory) = servers(&[]);
        let created = run(Command::new("bash").args(["-ec", CERTIFICATES]).current_dir(&directory));
        assert_eq!(created.code, Some(0), "{}", created.errors);
        let port = free_address().port();
        run_commands(
            redis.addr,
            "SET k v\nCONFIG SET tls-cert-file plain.crt tls-key-file plain.key tls-ca-cert-file ca.crt",
        );
        run_commands(redis.addr, &format!("CONFIG SET tls-port {port}"));
        Self { redis, server, directory, port }
    }

    /// Runs `import --from-redis` or `export --to-redis` with more flags.
    fn run(&self, command: &str, flags: &str) -> Outcome {
        let line = format!("{command} rediss://127.0.0.1:{} {flags}", self.port);
        run(self.server.client(line.split_whitespace()).current_dir(&self.directory))
    }
}

#[test]
#[ignore = "needs Redis"]
fn the_client_presents_its_certificate() {
    let setup = Setup::new();
    for version in ["TLSv1.2", "TLSv1.3"] {
        run_commands(setup.redis.addr, &format!("CONFIG SET tls-protocols {version}"));
        let import = |flags: &str| setup.run("import --from-redis", &format!("--redis-tls-ca ca.crt {flags}"));
        import("").assert_fails_naming(3, &["--redis-tls-cert"]);
        import("--redis-tls-cert plain.crt --redis-tls-key own.key").assert_fails_naming(4, &["own.key", "plain.crt"]);
        let outcome = import("--redis-tls-cert plain.crt --redis-tls-key plain.key");
        assert!(outcome.errors.starts_with("imported 1 keys"), "{version}: {outcome:?}");
    }
    let outcome = setup.run("export --to-redis", "--redis-tls-ca trusted --redis-tls-cert both.pem");
    assert!(outcome.errors.starts_with("exported 1 keys"), "{outcome:?}");
    let plain = ["import", "--from-redis", &format!("127.0.0.1:{}", setup.port)];
    setup.server.run(plain).assert_fails_naming(3, &["rediss://"]);
    setup.server.run(plain.iter().chain(&["--redis-tls-cert", "both.pem"])).assert_fails_naming(2, &["rediss://"]);
}

#[test]
#[ignore = "needs Redis"]
fn the_certificate_of_redis_is_verified() {
    let setup = Setup::new();
    run_commands(setup.redis.addr, "CONFIG SET tls-auth-clients no");
    for (certificate, flags, advice) in [
        ("plain", "--redis-tls-ca ca.crt", None),
        ("nameless", "--redis-tls-ca ca.crt", None),
        ("own", "--redis-tls-ca own.crt", None),
        ("named", "--redis-tls-ca ca.crt --redis-tls-server-name redis.example", None),
        ("forged", "--redis-tls-insecure", None),
        ("named", "--redis-tls-ca ca.crt", Some("--redis-tls-server-name")),
        ("expired", "--redis-tls-ca ca.crt", Some("renew")),
        ("forged", "--redis-tls-ca ca.crt", Some("--redis-tls-ca")),
        ("own", "--redis-tls-ca ca.crt", Some("--redis-tls-ca")),
        ("nameless", "--redis-tls-ca forger.crt", Some("--redis-tls-ca")),
        ("nameless", "", Some("--redis-tls-ca")),
    ] {
        run_commands(
            setup.redis.addr,
            &format!("CONFIG SET tls-cert-file {certificate}.crt tls-key-file {certificate}.key"),
        );
        let Outcome { code, errors, .. } = setup.run("import --from-redis", flags);
        assert_eq!(code == Some(0), advice.is_none(), "{certificate} {flags}: {errors}");
        assert!(errors.contains(advice.unwrap_or("imported 1 keys")), "{certificate} {flags}: {errors}");
    }
}
