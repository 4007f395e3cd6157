//! Validates the spec of a KvsStore and converts it to a [`ValidStore`].
//!
//! Invariants: this module is pure. It also checks the validation rules of the CRD, because a store may be older than
//! the rules. Each error names the field and the solution. A [`ValidStore`] needs no further checks.

mod checks;
mod image;
mod server_config;
mod valid_store;

use kvs_protocol::names::{EngineName, SyncMode};

pub use checks::ValidationError;
pub use image::image_tag;
pub use valid_store::{ServerTls, ValidStore};

use checks::Checks;

use crate::crd::KvsStore;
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
    let members = u8::try_from(spec.replicas).ok().filter(|members| [1, 3, 5].contains(members)).unwrap_or_else(|| {
        checks.add("spec.replicas", "must be 1, 3 or 5; an even number survives no more failures");
        1
    });
    checks.thread_pool(&spec.thread_pool);
    let mut config = server_config::build(&mut checks, format!("{namespace}/{name}"), &spec);
    if members > 1 && spec.engine != EngineName::Kvs {
        checks.add("spec.replicas", "may be above 1 only when engine is kvs");
    }
    if members > 1 && config.sync.is_some_and(|sync| sync != SyncMode::Always) {
        checks.add("spec.engineConfig.syncPolicy", "must have mode always when replicas is above 1");
    }
    checks.positive("spec.storage.size", &spec.storage.size);
    if spec.bootstrap.is_some() && spec.engine != EngineName::Kvs {
        checks.add("spec.bootstrap", "may be set only when engine is kvs; sled has no backup");
    }
    checks.resources(spec.resources.as_ref());
    let image = spec.image.clone().unwrap_or_else(|| settings.server_image.clone());
    checks.image(&image);
    let token_secret = checks.token(spec.auth.as_ref());
    let tls = checks.tls(&name, spec.tls.as_ref());
    server_config::add_access(&mut config, token_secret.is_some(), tls.as_ref());
    checks.service(&spec.service);
    let affinity = checks.affinity(spec.scheduling.affinity.as_ref());
    let pod_overrides = checks.pod_overrides(spec.pod_template.as_ref());
    checks.network_policy(&spec.network_policy);

    // The API server removes empty selectors, so remove them here too.
    spec.scheduling.node_selector = spec.scheduling.node_selector.filter(|labels| !labels.is_empty());
    spec.scheduling.tolerations = spec.scheduling.tolerations.filter(|tolerations| !tolerations.is_empty());
    checks.finish(ValidStore {
        owner: names::owner_reference(store),
        members,
        group: (members > 1).then_some(members),
        is_founded: false,
        warnings: [server_config::durability_warning(&config), image::warning(&image)].into_iter().flatten().collect(),
        image_pull_policy: spec.image_pull_policy.unwrap_or_else(|| image::default_pull_policy(&image)),
        image,
        config,
        token_secret,
        tls,
        affinity,
        pod_overrides,
        name,
        namespace,
        spec,
    })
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

    fn refusals(spec: &str) -> String {
        let refusals = validate(&store(spec), &settings()).unwrap_err();
        refusals.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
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
        let text = refusals(
            "{replicas: 2, threadPool: {strategy: inline, size: 2}, storage: {size: lots}, resources: {requests: {memory: 2Gi, cpu: -1}, limits: {memory: 1Gi}}}",
        );
        for part in [
            "spec.replicas: must be 1, 3 or 5",
            "spec.threadPool.size: has no meaning",
            "spec.storage.size: 'lots' is not a quantity",
            "spec.resources.requests.cpu: '-1' is not a quantity",
            "spec.resources.requests.memory: is above the limit",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn sleds_cache_reaches_the_servers_configuration() {
        let valid = validate(&store("{engine: sled, engineConfig: {cacheCapacity: 8Mi}}"), &settings()).unwrap();
        assert_eq!(valid.config.sled_cache_bytes, Some(8 << 20));
        assert!(refusals("{engineConfig: {cacheCapacity: 8Mi}}").contains("only when engine is sled"));
        assert!(refusals("{engine: sled, engineConfig: {cacheCapacity: 8Ki}}").contains("must be 1Mi to 1Ti"));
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
        assert!(warnings("{image: kvs}").contains("names no version"));
        assert!(warnings("{engineConfig: {syncPolicy: {mode: os}}}").contains("loses power"));
        let interval = warnings("{engineConfig: {syncPolicy: {mode: interval, intervalMilliseconds: 50}}}");
        assert!(interval.contains("up to 50 ms"), "{interval}");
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
        let text = refusals(
            "{auth: {mode: Token}, tls: {mode: Server}, service: {port: 0, externalTrafficPolicy: Local, loadBalancerSourceRanges: []}, \
             networkPolicy: {clients: [{}]}, scheduling: {affinity: {nodeAfinity: {}}}, podTemplate: {spec: {hostname: x}}}",
        );
        for part in [
            "spec.auth.tokenSecretRef: is required",
            "spec.tls: needs exactly one of",
            "spec.service.port: must be",
            "spec.service.externalTrafficPolicy: needs type",
            "spec.service.loadBalancerSourceRanges: needs type",
            "spec.networkPolicy.clients[0]: needs either",
            "spec.scheduling.affinity: nodeAfinity is not a field",
            "spec.podTemplate.spec.hostname: is set by the StatefulSet",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }
}
