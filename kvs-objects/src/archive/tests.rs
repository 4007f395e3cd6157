use kvs_protocol::archive::{Base, Event, Flush, Mark};
use kvs_protocol::shards::Slots;

use super::time::Zone;
use super::*;

fn ms(time: &str) -> u64 {
    time.parse::<jiff::Timestamp>().unwrap().as_millisecond().try_into().unwrap()
}

#[test]
fn times_are_taken_as_people_type_them() {
    let (zone, now) = (Zone::named("Asia/Kolkata").unwrap(), ms("2026-03-01T09:00:00Z"));
    let parse = |text: &str| Until::parse(text, &zone, now);
    for (text, expected) in [
        ("14:02", "2026-03-01T08:32:00Z"),
        (" 14:02:30 ", "2026-03-01T08:32:30Z"),
        ("14:02:30.25", "2026-03-01T08:32:30.25Z"),
        ("14:02 IST", "2026-03-01T08:32:00Z"),
        ("2:02 PM", "2026-03-01T08:32:00Z"),
        ("9:05", "2026-03-01T03:35:00Z"),
        ("23:50", "2026-02-28T18:20:00Z"),
        ("yesterday 14:02", "2026-02-28T08:32:00Z"),
        ("08:02 UTC", "2026-03-01T08:02:00Z"),
        ("08:02Z", "2026-03-01T08:02:00Z"),
        ("09:02+01:00", "2026-03-01T08:02:00Z"),
        ("2026-02-27 14:02", "2026-02-27T08:32:00Z"),
        ("2026-02-27T14:02:30", "2026-02-27T08:32:30Z"),
        ("2026-02-27 14:02 Europe/Berlin", "2026-02-27T13:02:00Z"),
        ("2026-02-27 14:02:30 -0500", "2026-02-27T19:02:30Z"),
        ("10m ago", "2026-03-01T08:50:00Z"),
        ("1 hour 5 minutes ago", "2026-03-01T07:55:00Z"),
        ("1h", "2026-03-01T08:00:00Z"),
        ("2026-03-01", "2026-02-28T18:30:00Z"),
        ("1772353927", "2026-03-01T08:32:07Z"),
        ("1772353927.2961", "2026-03-01T08:32:07.296Z"),
        ("1772353927296", "2026-03-01T08:32:07.296Z"),
        ("[2026-03-01 14:02:07,296:", "2026-03-01T08:32:07.296Z"),
        ("01 Mar 2026 14:02:07.296", "2026-03-01T08:32:07.296Z"),
        ("Sun, 01 Mar 2026 08:32:07 GMT", "2026-03-01T08:32:07Z"),
        ("Sun Mar  1 08:32:07 UTC 2026", "2026-03-01T08:32:07Z"),
        ("Dec 31 14:02:07", "2025-12-31T08:32:07Z"),
        // The status page.
        ("2026-03-01 03:32:07.296 -05:00", "2026-03-01T08:32:07.296Z"),
    ] {
        assert_eq!(parse(text), Ok(Until::Time(ms(expected))), "{text}");
    }
    for at in [now, now + 250] {
        for printed in [zone.plain(at), zone.exact(at), Zone::named("Z").unwrap().plain(at)] {
            assert_eq!(parse(&printed), Ok(Until::Time(at)), "{printed}");
        }
    }
    for until in [
        Until::Latest,
        Until::LatestBy(now),
        Until::BeforeFlush(None),
        Until::BeforeFlush(Some(now + 1)),
        Until::Time(now + 1),
    ] {
        assert_eq!(parse(&until.to_string()), Ok(until));
    }
    for wrong in [
        "",
        "14",
        "+10m",
        "25:00",
        "3/1/2026 14:02",
        "01/03/26 14:02",
        "202603011402",
        "14:02 Mars",
        "soon",
        "2025-10-26 02:30 Europe/Berlin",
    ] {
        assert!(parse(wrong).is_err(), "{wrong}");
    }
}

fn slots(text: &str) -> Slots {
    text.to_owned().try_into().unwrap()
}

/// A timeline in which the entry with the index N has the time N seconds.
fn timeline(runs: &[(u64, u64)], marks: Vec<(u64, Event)>) -> Timeline {
    let mut timeline = Timeline::default();
    marks.into_iter().for_each(|(index, event)| timeline.add(Item::Mark(Mark { index, at: index * 1000, event })));
    runs.iter().for_each(|&(first, last)| timeline.add(Item::Object(ObjectName { first, last, at: last * 1000 }, 1)));
    timeline
}

fn base(index: u64, owned: &str) -> (u64, Event) {
    (index, Event::Base(Base { from: index - 1, slots: slots(owned), ..Base::default() }))
}

fn flush(index: u64) -> (u64, Event) {
    (index, Event::Flush(Flush { database: None, keys: 5 }))
}

fn catalogue(timelines: Vec<(u32, Timeline)>) -> Catalogue {
    let named = (0..).zip(timelines).map(|(group, (shard, timeline))| {
        let id = TimelineId { shard, group, branch: 0 };
        (id, Timeline { id, ..timeline })
    });
    Catalogue { timelines: named.collect(), damage: Vec::new() }
}

fn resolve(catalogue: &Catalogue, until: Until) -> Result<Point, String> {
    catalogue.resolve(until, &Zone::named("UTC").unwrap()).map_err(|(_, text)| text)
}

#[test]
fn a_hole_is_a_gap_until_the_next_base_and_hides_no_write_from_latest() {
    let (runs, all) = ([(10, 15), (12, 20), (31, 50)], "0-16383");
    let archive = catalogue(vec![(0, timeline(&runs, vec![base(11, all), base(18, all), base(40, all)]))]);
    assert_eq!(archive.ranges(), [(11_000, 19_999), (40_000, 49_999)]);
    assert_eq!(resolve(&archive, Until::Time(17_999)).unwrap().parts[0].bases[0].from, 10);
    assert_eq!(resolve(&archive, Until::Time(18_000)).unwrap().parts[0].bases[0].from, 17);
    assert_eq!(resolve(&archive, Until::Latest).unwrap().until, Until::Time(49_999));
    assert_eq!(resolve(&archive, Until::LatestBy(35_000)).unwrap().until, Until::Time(19_999));
    assert_eq!(resolve(&archive, Until::LatestBy(45_000)).unwrap().until, Until::Time(45_000));
    let refusal = resolve(&archive, Until::Time(35_000)).unwrap_err();
    assert!(refusal.ends_with("are 1970-01-01T00:00:19.999Z and 1970-01-01T00:00:40Z"), "{refusal}");

    let without_new_base = catalogue(vec![(0, timeline(&runs, vec![base(11, all)]))]);
    assert_eq!((archive.open_gap(), without_new_base.open_gap()), (None, Some((20_000, 49_999))));
    assert!(resolve(&without_new_base, Until::Latest).unwrap_err().ends_with("is 1970-01-01T00:00:19.999Z"));
}

#[test]
fn shards_are_restored_only_while_they_own_each_slot_once() {
    let source = timeline(&[(1, 90)], vec![base(2, "0-16383"), (20, Event::Slots(slots("0-8191"))), flush(60)]);
    let target =
        timeline(&[(10, 80)], vec![base(11, ""), (22, Event::Slots(slots("8192-16383"))), flush(40), flush(61)]);
    let archive = catalogue(vec![(0, source), (1, target)]);
    assert_eq!(archive.ranges(), [(2_000, 19_999), (22_000, 79_999)]);
    assert_eq!(resolve(&archive, Until::Time(19_000)).unwrap().shards(), [0; 0]);
    assert_eq!(resolve(&archive, Until::Latest).unwrap().at, 79_999);

    let point = resolve(&archive, Until::BeforeFlush(None)).unwrap();
    assert_eq!(point.parts.iter().map(|part| part.last).collect::<Vec<_>>(), [60, 61]);
    assert_eq!((point.flush.unwrap().keys, resolve(&archive, point.until).unwrap().at), (10, 60_000));
    assert_eq!(resolve(&archive, Until::BeforeFlush(Some(59_000))).unwrap().at, 40_000);
}

#[test]
fn before_flush_ignores_the_flushes_of_other_databases() {
    let of = |index, database| (index, Event::Flush(Flush { database: Some(database), keys: 5 }));
    let marks = vec![base(2, "0-16383"), of(20, 2), of(23, 1), of(25, 1), of(50, 2)];
    let archive = catalogue(vec![(0, timeline(&[(1, 90)], marks))]);
    let resolve = |database, until| archive.resolve_for(database, until, &Zone::named("UTC").unwrap());
    let spanned = |point: &Point| Vec::from_iter(point.later_flushes.iter().map(|flushed| flushed.at / 1000));
    let point = resolve(Some(1), Until::BeforeFlush(None)).unwrap();
    assert_eq!((point.at, spanned(&point)), (23_000, vec![23, 25]));
    assert_eq!(resolve(Some(1), point.until).unwrap().at, 23_000);
    assert_eq!(spanned(&resolve(None, Until::Time(23_000)).unwrap()), [25, 50]);
    let (_, refusal) = resolve(Some(3), Until::BeforeFlush(None)).unwrap_err();
    assert!(refusal.contains("no flush of database 3") && refusal.contains("is of database 2"), "{refusal}");
}

#[test]
fn a_refusal_names_why_a_time_is_not_covered() {
    let archive = catalogue(vec![(0, timeline(&[(10, 20), (31, 50)], vec![base(11, "0-16383"), base(40, "0-16383")]))]);
    for (at, cause) in [
        (5_000, "its oldest base is newer"),
        (35_000, "it has a gap"),
        (60_000, "its archiver has uploaded nothing after 1970-01-01T00:00:49.999Z"),
        (ms("2999-01-01T00:00:00Z"), "it is only"),
    ] {
        let refusal = resolve(&archive, Until::Time(at)).unwrap_err();
        assert!(refusal.starts_with(cause), "{refusal}");
    }
}

#[test]
fn two_groups_at_the_same_time_are_ambiguous() {
    let group = |first, last| (0, timeline(&[(first, last)], vec![base(first + 1, "0-16383")]));
    let archive = catalogue(vec![group(1, 30), group(20, 50)]);
    assert_eq!(resolve(&archive, Until::Time(40_000)).unwrap().parts[0].timeline.group, 1);
    assert!(resolve(&archive, Until::Time(25_000)).unwrap_err().contains("shard-0-0 and shard-0-1"));
}
