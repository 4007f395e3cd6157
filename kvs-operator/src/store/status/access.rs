//! Finds the warnings about who can use a store. This module is pure.

use kvs_resources::reasons;

use crate::crd::ServiceType;
use crate::names;
use crate::store::observe::Observed;
use crate::store::validate::{AccessOrigin, ValidStore};

/// The reason and the text of each warning.
pub(super) fn warnings(store: &ValidStore, observed: &Observed) -> impl Iterator<Item = (&'static str, String)> {
    [open_to_network(store), left_open(store), refused_clients(store, observed)].into_iter().flatten()
}

/// Warns if clients outside the cluster can reach the Service without authentication. `loadBalancerSourceRanges` does
/// not suppress the warning, because it does not authenticate clients.
fn open_to_network(store: &ValidStore) -> Option<(&'static str, String)> {
    let is_authenticated = store.token_secret.is_some() || store.tls.as_ref().is_some_and(|tls| tls.is_mutual);
    let service_type = store.spec.service.service_type;
    (service_type != ServiceType::ClusterIp && !is_authenticated).then(|| {
        let text = format!(
            "spec.service.type {} makes the store reachable from outside of the cluster, and every client that reaches it can \
             read and write all keys; set spec.auth.mode: Token, or spec.tls.mode: Mutual",
            service_type.as_str()
        );
        (reasons::OPEN_TO_NETWORK, text)
    })
}

fn left_open(store: &ValidStore) -> Option<(&'static str, String)> {
    let text = "every client that reaches the store can read and write all keys, and a store that is created again from \
                this manifest would require a token; write auth.mode into the manifest: None keeps the store open, and \
                docs/reference/kubernetes.md says how to turn on authentication without an outage";
    (store.access == AccessOrigin::LeftOpen).then(|| (reasons::NO_AUTHENTICATION, text.to_owned()))
}

/// After a lost namespace, the manifest of an open store looks new. Any pod can cause refusals, so this only warns.
fn refused_clients(store: &ValidStore, observed: &Observed) -> Option<(&'static str, String)> {
    if store.access != AccessOrigin::DefaultToken || !observed.reports.refuses_clients {
        return None;
    }
    let text = format!(
        "the store has refused clients without its token in the last minutes; give them the token in Secret {}, or \
         admit every client with auth: {{mode: None}}",
        names::token_secret(&store.name)
    );
    Some(("ClientsRefused", text))
}
