//! Tests that the public names of version 0.1.0 still resolve. A missing name fails the compilation.
#![allow(unused_imports, reason = "the imports are the test")]

use std::sync::Arc;

use kvs_operator::access::{
    AUTHORITIES_KEY, Access, AccessProblem, CERTIFICATE_KEY, CertificateAge, CertificateFacts, PRIVATE_KEY_KEY,
    judge_certificate, judge_token,
};
use kvs_operator::apply::{Deed, Outcome};
use kvs_operator::backoff::{Backoff, jittered};
use kvs_operator::backup::job::{CONTAINER, MOUNT, VOLUME, selector_labels};
use kvs_operator::backup::plan::{Ground, Obstacle as _, Words};
use kvs_operator::backup::status::assess as _;
use kvs_operator::census::{Census, Counted, MOST_NAMED, StoreState};
use kvs_operator::error::{Error, in_time};
use kvs_operator::health::serve;
use kvs_operator::inquiry::Inquiry;
use kvs_operator::kinds::KnownKinds;
use kvs_operator::leader::election::{Answer, Call, Election};
use kvs_operator::leader::gate::{Gate, GateLayer, NotLeading, Permit};
use kvs_operator::leader::{Candidate, Options, Term, identity};
use kvs_operator::metrics::{Metrics, catalogue, registered};
use kvs_operator::names::{ALL_CHILDREN, DATA_VOLUME, RESTORE_CONTAINER, SERVER_CONTAINER};
use kvs_operator::observe::{MOST_MEMBERS, Observed, Observer};
use kvs_operator::overlay::{Overlay, OverlayProblem, typed};
use kvs_operator::plan::pod_template::{DATA_FOLDER, SERVER_BINARY};
use kvs_operator::plan::{ChildKind, Growth, Obstacle, ObstacleOwner};
use kvs_operator::program::run;
use kvs_operator::resource::KvsStore;
use kvs_operator::restore::{Blocked, Origin};
use kvs_operator::status::{Assessment, ConditionType, Fault, Notice, NoticeKind, Situation, assess};
use kvs_operator::validate::{Refusal, ServerTls, Settings, ValidStore, image_tag, validate};
use kvs_operator::watches::Watches;
use tower::Layer as _;

#[test]
fn released_fields_methods_and_constants_keep_their_meaning() {
    let permit = Arc::new(Permit::default());
    let _: Gate<()> = GateLayer(Arc::clone(&permit)).layer(());
    assert!(!permit.is_valid());
    assert!(Outcome::default().growth_failure.is_none());
    assert_eq!(Origin::default(), Origin::Nothing);
    let missing = Origin::judge("monday", None, None).or_begun("monday", "uid", None);
    assert_eq!(missing.blocked().map(|blocked| blocked.reason), Some("BackupMissing"));
    let error = Error::TimedOut { action: "applying".into() };
    assert_eq!((error.is_news(0), error.is_news(2), error.in_steady_words()), (false, true, error.stable_message()));
    assert_eq!(kvs_operator::access::PENDING, "CertificatePending");
    assert_eq!(kvs_operator::restore::PENDING, "WaitingForBackup");
}
