//! Builds the commands that several findings suggest.

use crate::cluster::StoreName;
use crate::connection::api_server::StoreObject;
use crate::connection::store::secrets::NamedSecrets;

/// The command of kubectl that changes the spec of a store.
pub(super) const EDIT: &str = "edit kvsstore";

/// The command that puts the token into its Secret, whether or not that exists.
pub(super) fn create_token(store: &StoreObject, id: &StoreName) -> String {
    match NamedSecrets::of(store).token {
        Some((name, key)) => {
            let create = id.kubectl(&format!("create secret generic {name} --from-file={key}=token.txt"));
            format!(
                "{create} --dry-run=client --output yaml | kubectl apply --server-side --force-conflicts --filename -"
            )
        }
        None => id.kubectl("get secrets"),
    }
}

/// The command that creates the Secret with the certificate, or shows why cert-manager does not create it.
pub(super) fn create_certificate(store: &StoreObject, id: &StoreName) -> String {
    let has_issuer = store.spec.tls.as_ref().is_some_and(|tls| tls.issuer_ref.is_some());
    match NamedSecrets::of(store).certificate {
        Some(_) if has_issuer => id.kubectl_on("describe certificate"),
        // `create secret tls` has no option for the CA certificate, with which clients verify the server.
        Some(name) => id.kubectl(&format!(
            "create secret generic {name} --type=kubernetes.io/tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt"
        )),
        None => id.kubectl("get secrets"),
    }
}
