//! Validates the spec of a KvsStore and converts it to a [`ValidStore`].
//!
//! The API server enforces the validation rules of the CRD. This module checks the constraints that the CRD can't
//! express. It also rechecks the CRD's rules for replication, authentication and TLS, because these rules protect the
//! data.
//!
//! Invariants: this module is pure. Each error names the field and the solution. A [`ValidStore`] needs no further
//! checks.

mod applied;
mod cache;
mod checks;
mod image;
mod server_config;
mod sizes;
mod valid_store;

use kube::ResourceExt;
use kvs_protocol::names::{EngineName, SyncMode};
use kvs_resources::image::pull_policy;

pub use checks::ValidationError;
pub use valid_store::{AccessOrigin, ServerTls, ValidStore};

use checks::Checks;

use crate::crd::{Archive, AuthMode, KvsStore};
use crate::names;

/// The settings that apply to every store.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The image for stores without spec.image.
    pub server_image: String,
}

/// Validates a store.
///
/// # Errors
/// Every field that must be changed.
pub fn validate(store: &KvsStore, settings: &Settings) -> Result<ValidStore, Vec<ValidationError>> {
    let mut checks = Checks::default();
    let name = store.metadata.name.clone().unwrap_or_default();
    let namespace = store.metadata.namespace.clone().unwrap_or_default();
    let mut spec = store.spec.clone();

    // The errors are reported in the order of these checks.
    let members =
        u8::try_from(spec.replicas).ok().filter(|members| names::GROUP_SIZES.contains(members)).unwrap_or_else(|| {
            checks.add("spec.replicas", "must be 1, 3 or 5; an even number is no safer than the odd number below it");
            1
        });
    let token_secret = checks.token(&name, spec.auth.as_ref());
    let tls = checks.tls(&name, spec.tls.as_ref());
    let config = server_config::build(store.name_on_volumes(), &spec, token_secret.is_some(), tls.as_ref());
    if members > 1 && spec.engine != EngineName::Kvs {
        checks.add("spec.replicas", "may be above 1 only when engine is kvs");
    }
    if members > 1 && config.sync.is_some_and(|sync| sync != SyncMode::Always) {
        checks.add("spec.engineConfig.syncPolicy", "must have mode always when replicas is above 1");
    }
    checks.shards(store, &config);
    checks.limits(&config);
    checks.redeliver(&spec);
    checks.resources("spec.resources", spec.resources.as_ref());
    checks.resources("spec.jobResources", spec.job_resources.as_ref());
    let image = spec.image.clone().unwrap_or_else(|| settings.server_image.clone());
    if image.is_empty() || image.contains(char::is_whitespace) {
        checks.add("spec.image", "is not the name of an image");
    }
    checks.common_metadata(spec.common_metadata.as_ref());
    let affinity = checks.affinity(spec.scheduling.affinity.as_ref());
    let pod_overrides = checks.pod_overrides(spec.pod_template.as_ref());

    // The API server removes empty selectors, so remove them here too.
    spec.scheduling.node_selector = spec.scheduling.node_selector.filter(|labels| !labels.is_empty());
    spec.scheduling.tolerations = spec.scheduling.tolerations.filter(|tolerations| !tolerations.is_empty());
    let short_keep = spec.archive.as_ref().and_then(Archive::warning);
    let warnings =
        [server_config::durability_warning(&config), image::warning(&image), cache::warning(&spec), short_keep];
    let of_sizes = checks.sizes(&spec);
    checks.finish(ValidStore {
        owner: names::owner_reference(store),
        members,
        group: (members > 1 || spec.has_shards() || spec.archive.is_some()).then_some(members),
        is_founded: false,
        has_data: false,
        was_applied: applied::was_applied(store),
        warnings: warnings.into_iter().flatten().chain(of_sizes).collect(),
        image_pull_policy: pull_policy(&spec, &image),
        image,
        config,
        token_secret,
        access: access_origin(store),
        tls,
        affinity,
        pod_overrides,
        name,
        namespace,
        spec,
    })
}

/// `default_token::decide` finds the stores that are left open.
fn access_origin(store: &KvsStore) -> AccessOrigin {
    let auth = store.spec.auth.as_ref();
    let has_generated_token = auth.is_some_and(|auth| auth.mode == Some(AuthMode::Token) && auth.generates_token());
    if has_generated_token && store.annotations().contains_key(names::DEFAULT_TOKEN) {
        AccessOrigin::DefaultToken
    } else {
        AccessOrigin::User
    }
}

#[cfg(test)]
mod tests {
    use kvs_protocol::names::SyncMode;

    use super::*;
    use crate::crd::ImagePullPolicy;

    fn settings() -> Settings {
        Settings { server_image: "localhost/aryavarth/kvs-server:0.1.0".into() }
    }

    fn store(spec: &str) -> KvsStore {
        let yaml = format!(
            "apiVersion: kvs.aryavarth.io/v1alpha1\nkind: KvsStore\nmetadata: {{name: orders, namespace: shop, uid: u-1}}\nspec: {spec}"
        );
        serde_yaml::from_str(&yaml).unwrap()
    }

    fn invalid_fields(spec: &str) -> Vec<String> {
        validate(&store(spec), &settings()).unwrap_err().into_iter().map(|error| error.field).collect()
    }

    #[test]
    fn an_empty_spec_is_valid_and_gets_defaults() {
        let valid = validate(&store("{}"), &settings()).unwrap();
        assert_eq!(valid.image, "localhost/aryavarth/kvs-server:0.1.0");
        assert_eq!(valid.image_pull_policy, ImagePullPolicy::IfNotPresent);
        assert_eq!(valid.config.store.as_deref(), Some("shop/orders"));
        assert_eq!(valid.spec.storage.size, "1Gi");
        assert_eq!(valid.members, 1);
    }

    #[test]
    fn all_errors_are_reported_together() {
        let fields =
            invalid_fields("{replicas: 2, resources: {requests: {memory: 2Gi, cpu: -1}, limits: {memory: 1Gi}}}");
        assert_eq!(fields, ["spec.replicas", "spec.resources.requests.cpu", "spec.resources.requests.memory"]);
    }

    #[test]
    fn replication_needs_the_engine_kvs_and_an_fsync_of_each_write() {
        assert_eq!(invalid_fields("{replicas: 3, engine: sled}"), ["spec.replicas"]);
        let fields = invalid_fields("{replicas: 3, engineConfig: {syncPolicy: {mode: os}}}");
        assert_eq!(fields, ["spec.engineConfig.syncPolicy"]);
    }

    #[test]
    fn a_switch_in_redeliver_is_refused_before_it_reaches_a_server() {
        for word in ["off", "None", "FALSE"] {
            assert_eq!(invalid_fields(&format!("{{redeliver: [jobs, '{word}']}}")), ["spec.redeliver"]);
        }
        validate(&store("{redeliver: [none, db0=off]}"), &settings()).unwrap();
    }

    #[test]
    fn the_crd_rejects_the_errors_that_the_operator_does_not_check() {
        for (spec, field) in [
            ("{threadPool: {strategy: inline, size: 2}}", "threadPool.size"),
            ("{storage: {size: lots}}", "storage.size"),
            ("{storage: {size: '0'}}", "storage.size"),
            ("{engine: sled, bootstrap: {backupRef: {name: monday}}}", "bootstrap"),
            ("{engine: sled, engineConfig: {compactionThreshold: 4Mi}}", "compactionThreshold"),
            ("{engineConfig: {compactionThreshold: '0'}}", "compactionThreshold"),
            ("{engineConfig: {cacheCapacity: 8Mi}}", "cacheCapacity"),
            ("{engine: sled, engineConfig: {cacheCapacity: 8Ki}}", "cacheCapacity"),
            ("{engineConfig: {syncPolicy: {mode: interval}}}", "intervalMilliseconds"),
            ("{service: {externalTrafficPolicy: Local}}", "externalTrafficPolicy"),
            ("{service: {loadBalancerSourceRanges: []}}", "loadBalancerSourceRanges"),
            ("{networkPolicy: {clients: [{}]}}", "networkPolicy.clients"),
        ] {
            let errors = format!("{:?}", store(spec).validate_cel().expect_err(spec));
            assert!(errors.contains(field), "{spec}: {errors}");
        }
    }

    #[test]
    fn sleds_cache_reaches_the_servers_configuration() {
        let valid = validate(&store("{engine: sled, engineConfig: {cacheCapacity: 8Mi}}"), &settings()).unwrap();
        assert_eq!(valid.config.sled_cache_bytes, Some(8 << 20));
    }

    #[test]
    fn the_sync_policy_reaches_the_servers_configuration() {
        let valid = validate(
            &store(
                "{engineConfig: {compactionThreshold: 4Mi, syncPolicy: {mode: interval, intervalMilliseconds: 50}}}",
            ),
            &settings(),
        )
        .unwrap();
        assert_eq!(valid.config.compaction_threshold_bytes, Some(4 << 20));
        assert_eq!(valid.config.sync, Some(SyncMode::Interval));
        assert_eq!(valid.config.sync_interval_ms, Some(50));
    }

    #[test]
    fn risky_settings_are_accepted_with_a_warning() {
        let warnings = |spec: &str| validate(&store(spec), &settings()).unwrap().warnings.join("; ");
        assert_eq!(warnings("{}"), "");
        assert_eq!(warnings("{image: 'kvs@sha256:00'}"), "");
        assert!(warnings("{image: kvs}").contains("image kvs"));
        assert!(warnings("{engineConfig: {syncPolicy: {mode: os}}}").contains("syncPolicy.mode os"));
        let interval = warnings("{engineConfig: {syncPolicy: {mode: interval, intervalMilliseconds: 50}}}");
        assert!(interval.contains("50 ms"), "{interval}");

        let overlap = warnings("{cache: {databases: [0], onlyExpiring: false}, redeliver: ['queue:*']}");
        assert!(["queue:*", "BullMQ and RQ"].iter().all(|it| overlap.contains(it)), "{overlap}");
        assert!(warnings("{cache: {prefixes: ['bull:']}, queues: ['db2=bull:mail:wait']}").contains("bull:mail:wait"));
        assert_eq!(warnings("{cache: {databases: [1], onlyExpiring: false}, redeliver: ['queue:*']}"), "");
        assert_eq!(warnings("{cache: {databases: [0]}, redeliver: ['queue:*']}"), "");
        assert_eq!(warnings("{cache: {databases: [0], onlyExpiring: true}, redeliver: ['queue:*']}"), "");
    }

    #[test]
    fn a_size_in_thousandths_of_a_byte_is_named() {
        let warnings = |spec: &str| validate(&store(spec), &settings()).unwrap().warnings.join("; ");
        for (spec, field) in [
            ("{resources: {limits: {memory: 512m}}}", "spec.resources.limits.memory"),
            ("{jobResources: {requests: {ephemeral-storage: 512m}}}", "spec.jobResources.requests.ephemeral-storage"),
            ("{storage: {size: 512m}}", "spec.storage.size"),
            ("{cache: {databases: [1], maxDataBytes: 512m}}", "spec.cache.maxDataBytes"),
            (
                "{podTemplate: {spec: {containers: [{name: a, resources: {limits: {memory: 512m}}}]}}}",
                "spec.podTemplate.spec.containers[0].resources.limits.memory",
            ),
        ] {
            let problem = "is 512m, which means 512 thousandths of a byte; for mebibytes, write 512Mi";
            assert_eq!(warnings(spec), format!("{field} {problem}"));
        }

        let intended =
            "{resources: {limits: {cpu: 500m, memory: 429496729600m}}, commonMetadata: {labels: {size: 5m}}}";
        assert_eq!(warnings(intended), "");
        let refused = invalid_fields("{resources: {requests: {memory: 256Mi}, limits: {memory: 512m}}}");
        assert_eq!(refused, ["spec.resources.requests.memory", "spec.resources.limits.memory"]);
    }

    #[test]
    fn auth_and_tls_settings_reach_the_servers_configuration() {
        let open = validate(&store("{}"), &settings()).unwrap();
        assert_eq!((open.config.allow_unauthenticated, &open.config.auth_tokens), (None, &None));
        let token = validate(&store("{auth: {mode: Token, tokenSecretRef: {name: t, key: k}}}"), &settings()).unwrap();
        assert_eq!(token.config.auth_tokens, Some("/etc/kvs-auth/tokens".into()));
        let mutual = validate(&store("{tls: {mode: Mutual, issuerRef: {name: i}}}"), &settings()).unwrap();
        assert_eq!(mutual.config.tls.unwrap().client_ca, Some("/etc/kvs-tls/ca.crt".into()));
        assert_eq!(mutual.tls.unwrap().secret, "orders-tls");
    }

    #[test]
    fn access_and_pod_errors_name_their_field() {
        let fields = invalid_fields(
            "{auth: {mode: Token}, tls: {mode: Server}, image: 'a b', scheduling: {affinity: {nodeAfinity: {}}}, \
             podTemplate: {spec: {hostname: x}}}",
        );
        let expected = [
            "spec.auth.tokenSecretRef",
            "spec.tls",
            "spec.image",
            "spec.scheduling.affinity",
            "spec.podTemplate.spec.hostname",
        ];
        assert_eq!(fields, expected);
    }
}
