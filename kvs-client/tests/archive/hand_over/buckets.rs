//! Archives a store and hands it over in buckets that are stricter than those of AWS.

use super::{Standby, archive, force, is_sealed};
use crate::archive::{Scene, content};
use crate::support::proxy::{self, Action};
use crate::support::s3::S3;

/// A scene with a bucket behind a proxy. For each request for an object, `rule` gets the request line with the headers,
/// and whether the object exists.
fn scene_with(rule: fn(&str, bool) -> Action) -> Scene {
    let mut s3 = S3::start(&[]);
    let bucket = s3.file("");
    let url = proxy::start(s3.addr, move |head| {
        let path = head.split([' ', '?']).nth(1).unwrap();
        match path.strip_prefix("/backups/") {
            None | Some("") => Action::Pass,
            Some(key) => rule(head, bucket.join(key).is_file()),
        }
    });
    s3.addr = url.trim_start_matches("http://").parse().unwrap();
    Scene::new(Some(s3))
}

/// Makes a planned and a forced hand-over, after a restart of the archiver and of the standby.
fn hand_over_twice(scene: &Scene) {
    let east = scene.member("east");
    drop(archive(scene, &east));
    let _archiver = archive(scene, &east);
    Standby::start(scene, "north", "north").reaches(0);
    let standby = Standby::start(scene, "north", "north");
    east.succeed("set last write");
    let expected = content(&east);
    east.succeed("hand-over --to north");
    standby.finishes();

    let north = scene.member("north");
    let _archiver = archive(scene, &north);
    force(scene);
    is_sealed(&north);
    assert_eq!(content(&scene.member("west")), expected);
    let timelines = scene.s3.as_ref().unwrap().names("orders/archive");
    assert_eq!(timelines.len(), 2, "{timelines:?}");
}

/// Ceph does so for keys that are limited to a prefix.
#[test]
#[ignore = "needs an S3 server"]
fn a_bucket_may_deny_access_to_missing_objects() {
    hand_over_twice(&scene_with(|head, exists| {
        let is_read = head.starts_with("GET ") || head.starts_with("HEAD ");
        if is_read && !exists { Action::error(403, "AccessDenied") } else { Action::Pass }
    }));
}

/// Google's retention policies and Azure's immutable containers do so.
#[test]
#[ignore = "needs an S3 server"]
fn a_bucket_may_refuse_to_overwrite_and_delete_objects() {
    hand_over_twice(&scene_with(|head, exists| {
        let is_change = head.starts_with("DELETE ") || head.starts_with("PUT ") && !head.contains("if-none-match");
        if is_change && exists { Action::error(403, "RetentionPolicyNotMet") } else { Action::Pass }
    }));
}
