//! Tests the checks of a store's Secrets: their messages, and when an unusable Secret blocks changes of the pods.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::runtime::events::EventType;
use kvs_operator::crd::KvsStore;
use kvs_operator::problem::Problem;
use kvs_operator::store::apply::Outcome;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::secrets::{Certificate, Secrets, Validity, check_certificate, check_token};
use kvs_operator::store::status::{Report, StatusInput};
use kvs_operator::store::validate::validate;
use rcgen::{CertificateParams, KeyPair};
use support::{decisions, settings, store_with, valid};

const TOKEN: &str = "{auth: {mode: Token, tokenSecretRef: {name: t, key: token}}, tls: {mode: Server, secretName: c}}";
const TLS: &str = "{tls: {mode: Server, secretName: c}}";
const MUTUAL: &str = "{tls: {mode: Mutual, secretName: c}}";
const ISSUER: &str = "{tls: {mode: Server, issuerRef: {name: shop-ca}}}";

/// A time at which the test certificates are valid, in seconds since 1970.
const NOW: i64 = 1_800_000_000;
const DAY: i64 = 24 * 3600;

/// Generates a certificate for `names` and its key, both as PEM. The certificate is valid from day `from` to day `to`,
/// relative to `NOW`.
fn pair(names: &[&str], from: i64, to: i64) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()).unwrap();
    let begin = rcgen::date_time_ymd(1970, 1, 1);
    let at = |days: i64| begin + std::time::Duration::from_secs(u64::try_from(NOW + days * DAY).unwrap());
    (params.not_before, params.not_after) = (at(from), at(to));
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn secret(data: &[(&str, &str)]) -> Secret {
    let data: BTreeMap<String, ByteString> =
        data.iter().map(|(key, value)| ((*key).to_owned(), ByteString(value.as_bytes().to_vec()))).collect();
    Secret { data: Some(data), ..Secret::default() }
}

fn certificate(spec: &str, secret: Option<&Secret>) -> Result<Certificate, Problem> {
    let store = valid(&store_with(spec));
    check_certificate(&store, store.tls.as_ref().unwrap(), secret, false)
}

fn reason<T: std::fmt::Debug>(checked: Result<T, Problem>) -> &'static str {
    checked.unwrap_err().reason
}

fn at(days: i64) -> Timestamp {
    Timestamp::from_second(NOW + days * DAY).unwrap()
}

#[test]
fn a_usable_certificate_reports_its_validity_and_dns_name() {
    let (chain, key) = pair(&["orders.shop.svc"], -1, 90);
    let found = certificate(TLS, Some(&secret(&[("tls.crt", &chain), ("tls.key", &key), ("ca.crt", &chain)]))).unwrap();
    assert_eq!((found.not_before, found.not_after), (at(-1), at(90)));
    assert!(found.names_service && found.has_authorities);
    for (days, age) in
        [(-2, Validity::NotYetValid), (0, Validity::Valid), (77, Validity::EndsSoon), (91, Validity::Expired)]
    {
        assert_eq!(found.validity(at(days)), age, "day {days}");
    }
    let (chain, key) = pair(&["elsewhere.example"], -1, 90);
    let found = certificate(TLS, Some(&secret(&[("tls.crt", &chain), ("tls.key", &key)]))).unwrap();
    assert!(!found.names_service && !found.has_authorities);
}

#[test]
fn each_error_in_a_secret_has_its_own_reason() {
    let (chain, key) = pair(&["orders.shop.svc"], -1, 90);
    let (_, other_key) = pair(&["orders.shop.svc"], -1, 90);
    assert_eq!(reason(certificate(TLS, None)), "SecretMissing");
    assert_eq!(reason(certificate(TLS, Some(&secret(&[("tls.crt", &chain)])))), "SecretKeyMissing");
    assert_eq!(reason(certificate(TLS, Some(&secret(&[("tls.crt", "no"), ("tls.key", &key)])))), "CertificateUnusable");
    assert_eq!(
        reason(certificate(TLS, Some(&secret(&[("tls.crt", &chain), ("tls.key", "no")])))),
        "CertificateUnusable"
    );
    let mixed = secret(&[("tls.crt", &chain), ("tls.key", &other_key)]);
    assert_eq!(reason(certificate(TLS, Some(&mixed))), "CertificateMismatch");
    let no_authorities = secret(&[("tls.crt", &chain), ("tls.key", &key)]);
    assert_eq!(reason(certificate(MUTUAL, Some(&no_authorities))), "SecretKeyMissing");

    let store = valid(&store_with(TOKEN));
    let token = |secret: Option<Secret>| check_token(&store, store.token_secret.as_ref().unwrap(), secret.as_ref());
    // The SHA-256 of this token begins with ba78.
    assert_eq!(token(Some(secret(&[("token", "abc")]))).map(|version| version.check), Ok(0xba78));
    assert_eq!(reason(token(None)), "SecretMissing");
    assert_eq!(reason(token(Some(secret(&[("other", "s3cret")])))), "SecretKeyMissing");
    assert_eq!(reason(token(Some(secret(&[("token", " \n")])))), "TokenUnusable");
}

#[test]
fn secrets_with_a_byte_order_mark_are_usable() {
    let (chain, key) = pair(&["orders.shop.svc"], -1, 90);
    let store = valid(&store_with(TOKEN));
    let encodings: [fn(String) -> Vec<u8>; 2] =
        [String::into_bytes, |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect()];
    for encode in encodings {
        let marked = |data: &[(&str, &str)]| {
            let entry =
                |(name, text): &(&str, &str)| ((*name).to_owned(), ByteString(encode(format!("\u{feff}{text}"))));
            Secret { data: Some(data.iter().map(entry).collect()), ..Secret::default() }
        };
        let tls = marked(&[("tls.crt", &chain), ("tls.key", &key), ("ca.crt", &chain)]);
        assert!(certificate(MUTUAL, Some(&tls)).unwrap().has_authorities);

        let token = |text| check_token(&store, store.token_secret.as_ref().unwrap(), Some(&marked(&[("token", text)])));
        assert_eq!(token("s3cret\r\n").map(drop), Ok(()));
        assert_eq!(reason(token("\r\n")), "TokenUnusable");
    }
}

#[test]
fn messages_never_contain_secret_data() {
    let (chain, key) = pair(&["orders.shop.svc"], -1, 90);
    let (_, other) = pair(&["x"], -1, 90);
    for wrong in [
        secret(&[("tls.crt", "hunter2"), ("tls.key", &key)]),
        secret(&[("tls.crt", &chain), ("tls.key", "hunter2")]),
        secret(&[("tls.crt", &chain), ("tls.key", &other)]),
        secret(&[("hunter2", "hunter2")]),
    ] {
        let problem = certificate(TLS, Some(&wrong)).unwrap_err();
        let text = format!("{problem:?}");
        assert!(text.contains("Secret c") && !text.contains("hunter2") && !text.contains("BEGIN"), "{text}");
    }
}

#[test]
fn an_issuer_requires_cert_manager_and_waits_for_the_certificate() {
    let store = valid(&store_with(ISSUER));
    let checked = |knows| reason(check_certificate(&store, store.tls.as_ref().unwrap(), None, knows));
    assert_eq!((checked(false), checked(true)), ("CertManagerMissing", "CertificatePending"));
}

/// The status of a store with these Secrets.
fn reported(store: &KvsStore, secrets: Secrets, second: i64) -> Report {
    let validation = validate(store, &settings());
    let set = support::stateful_set(validation.as_ref().unwrap(), &Observed::default());
    let observed = Observed { stateful_set: Some(set), secrets, ..Observed::default() };
    decisions::report(&StatusInput {
        store,
        observed: &observed,
        validation: validation.as_ref().map_err(Vec::as_slice),
        outcome: &Outcome::default(),
        is_crd_outdated: false,
        now: Timestamp::from_second(second).unwrap(),
    })
}

fn condition<'a>(report: &'a Report, name: &str) -> Option<(&'a str, &'a str, &'a str)> {
    let found = report.status.conditions.iter().find(|condition| condition.type_ == name)?;
    Some((&found.status, &found.reason, &found.message))
}

#[test]
fn an_expired_certificate_is_reported_once_with_its_expiry_date() {
    let found = Certificate { not_before: at(-90), not_after: at(-1), names_service: true, has_authorities: true };
    let mut store = store_with(TLS);
    let secrets = Secrets { token: None, certificate: Some(Ok(found)) };
    let first = reported(&store, secrets.clone(), NOW);
    for name in ["TLSReady", "Ready"] {
        let (status, reason, message) = condition(&first, name).unwrap();
        assert_eq!((status, reason), ("False", "CertificateExpired"), "{name}");
        assert!(message.contains("2027-01-14T08:00:00Z") && message.contains("Secret c"), "{message}");
    }
    assert_eq!(first.status.tls.as_ref().unwrap().not_after.as_deref(), Some("2027-01-14T08:00:00Z"));
    let actual: Vec<_> = first.events.iter().filter(|event| event.reason == "CertificateExpired").collect();
    assert_eq!(actual.len(), 1);
    assert_eq!(actual[0].severity, EventType::Warning);
    store.status = Some(first.status.clone());
    let second = reported(&store, secrets, NOW + 3600);
    assert_eq!((second.status, second.events.len()), (first.status, 0), "an hour later nothing is written");
}

#[test]
fn the_tls_ready_condition_exists_only_with_tls() {
    assert_eq!(condition(&reported(&store_with("{}"), Secrets::default(), NOW), "TLSReady"), None);
    let found = Certificate { not_before: at(-1), not_after: at(9), names_service: false, has_authorities: false };
    let ends_soon = reported(&store_with(TLS), Secrets { token: None, certificate: Some(Ok(found)) }, NOW);
    assert_eq!(condition(&ends_soon, "TLSReady").unwrap().1, "CertificateEndsSoon");
    let (status, reason, message) = condition(&ends_soon, "ConfigurationWarning").unwrap();
    assert_eq!((status, reason), ("True", "NameNotInCertificate"));
    assert!(message.contains("orders.shop.svc") && message.contains("ca.crt"), "{message}");
}

#[test]
fn a_token_without_tls_causes_a_warning() {
    let store = store_with("{auth: {mode: Token, tokenSecretRef: {name: t, key: token}}}");
    let warned = reported(
        &store,
        Secrets { token: Some(Ok(kvs_operator::store::secrets::TokenVersion::default())), certificate: None },
        NOW,
    );
    assert_eq!(condition(&warned, "ConfigurationWarning").unwrap().1, "TokenInTheClear");
}
