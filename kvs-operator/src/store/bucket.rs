//! Checks the Secrets that the access to a bucket needs. The operator's pods start even without them, because the init
//! container of a restored store runs again when its node restarts, and a Secret may be deleted by then. So the operator
//! calls [`check`] before it creates a pod.

use k8s_openapi::api::core::v1::Secret;
use kvs_resources::pods::bucket::required_keys;
use kvs_resources::reasons;

use crate::crd::ObjectStorage;
use crate::error::Error;
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// Returns a problem if a Secret of `storage`, or one of its keys, is missing.
///
/// # Errors
/// When the API server does not respond.
pub(crate) async fn check(
    cluster: &Cluster,
    namespace: &str,
    storage: &ObjectStorage,
) -> Result<Option<Problem>, Error> {
    let credentials =
        storage.credentials_secret_ref.iter().map(|secret| (&secret.name, required_keys(storage).to_vec()));
    let ca = storage.ca_secret_ref.iter().map(|secret| (&secret.name, vec![secret.key.as_str()]));
    let wanted: Vec<_> = credentials.chain(ca).collect();
    for (name, keys) in wanted {
        let secret = match cluster.objects::<Secret>(namespace).get(name).await {
            // The kubelet can read the Secret even if the operator can't.
            Err(error) if error.is_refusal() => continue,
            secret => secret?,
        };
        if let Some(problem) = problem_of(name, &keys, secret.as_ref(), &storage.bucket) {
            return Ok(Some(problem));
        }
    }
    Ok(None)
}

fn problem_of(name: &str, keys: &[&str], secret: Option<&Secret>, bucket: &str) -> Option<Problem> {
    let Some(secret) = secret else {
        let keys = keys.join(" and ");
        let message =
            format!("Secret {name} for bucket {bucket} does not exist; create it in this namespace with {keys}");
        return Some(Problem::blocks(reasons::SECRET_MISSING, message));
    };
    let has = |key: &str| secret.data.as_ref().and_then(|data| data.get(key)).is_some_and(|value| !value.0.is_empty());
    let key = keys.iter().find(|key| !has(key))?;
    Some(Problem::blocks(
        reasons::SECRET_KEY_MISSING,
        format!("Secret {name} for bucket {bucket} has no key {key}; add it"),
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_missing_secret_or_key_is_named() {
        let check = |data| {
            let secret = serde_json::from_value(json!({"metadata": {}, "data": data})).unwrap();
            problem_of("keys", required_keys(&ObjectStorage::default()), Some(&secret), "shop")
        };
        assert_eq!(check(json!({"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": "Yg=="})), None);
        for data in
            [json!({"AWS_ACCESS_KEY_ID": "YQ=="}), json!({"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": ""})]
        {
            let problem = check(data).unwrap();
            assert!(problem.reason == "SecretKeyMissing" && problem.message.contains("AWS_SECRET_ACCESS_KEY"));
        }
        assert_eq!(
            problem_of("keys", required_keys(&ObjectStorage::default()), None, "shop").unwrap().reason,
            "SecretMissing"
        );
    }
}
