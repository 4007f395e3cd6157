//! Tests the content and the number formats of the SVG images.

use super::*;
use crate::dashboards::Level;

#[test]
fn each_picture_in_docs_shows_every_panel_of_a_healthy_store() {
    for dashboard in crate::dashboards::ALL {
        let path = format!("{}/../docs/pictures/{}.svg", env!("CARGO_MANIFEST_DIR"), dashboard.name);
        let picture = std::fs::read_to_string(path).unwrap();
        // The pictures show a store without shards and without an archive.
        for panel in dashboard.panels.iter().filter(|panel| !panel.is_optional()) {
            let title = format!(">{}<title>", escaped(panel.title));
            assert!(picture.contains(&title), "{}: make dashboards draws {}", dashboard.name, panel.title);
        }
        // A healthy store has no outage to list, and is not a standby.
        let empty = usize::from(dashboard.name == "operator") + picture.matches(">Lag of standby stores<").count();
        assert_eq!(picture.matches("nothing to show").count(), empty, "panels of {} without data", dashboard.name);
        for level in [Level::Neutral, Level::Warning, Level::Critical] {
            assert!(!picture.contains(tile::colour(level)), "{} has a tile that is {level:?}", dashboard.name);
        }
    }
}

#[test]
fn a_full_legend_lists_the_largest_series() {
    let series = |number: usize| {
        let points = vec![(1.0, 0.0), (2.0, if number == 8 { 5.0 } else { 0.0 })];
        (
            format!("the number {number} with a name that is too long"),
            Series { labels: serde_json::Map::default(), points },
        )
    };
    let found: Vec<_> = (0..9).map(series).collect();
    let mut svg = String::new();
    let panel = &crate::dashboards::ALL[1].panels[2];
    draw_lines(&mut svg, panel, &found, (1.0, 2.0));
    assert!(svg.contains(">the number 8 with a name that…<"), "{svg}");
    assert!(svg.contains(">and 3 more<") && !svg.contains("number 7 with"), "{svg}");
    assert_eq!(in_order(&found[..3])[0].0, found[0].0);
}

#[test]
fn a_tile_has_the_text_and_the_colour_of_its_value() {
    let (tiles, _) = tiles_and_rows(crate::dashboards::ALL[0]);
    for (title, value, text, level) in [
        ("Certificate days", Some(14.0), ">14<", Level::Good),
        ("Certificate days", Some(13.0), ">13<", Level::Warning),
        ("Certificate days", Some(0.0), ">0<", Level::Critical),
        ("Certificate days", Some(-1.0), ">no TLS<", Level::Neutral),
        ("Certificate days", None, ">no data<", Level::Neutral),
        ("Members ready", Some(2.0 / 3.0), ">the label<", Level::Warning),
        ("Members ready", Some(0.5), ">the label<", Level::Critical),
    ] {
        let labels = serde_json::Map::from_iter([("text".to_owned(), "the label".into())]);
        let series = value.map(|value| Series { labels, points: vec![(0.0, value)] });
        let mut svg = String::new();
        tile::draw(&mut svg, tiles.iter().find(|tile| tile.panel.title == title).unwrap(), series.as_ref(), 100.0);
        assert!(svg.contains(text) && svg.contains(tile::colour(level)), "{svg}");
    }
}

#[test]
fn scales_have_round_steps() {
    for (most, scale, expected) in [
        (2_150.0, Scale::Rate, (500.0, 2_500.0)),
        (1.0, Scale::Count, (1.0, 1.0)),
        (0.0, Scale::Seconds, (1.0, 1.0)),
        (3.0 * 1024.0, Scale::Bytes, (1024.0, 3.0 * 1024.0)),
    ] {
        assert_eq!(steps(most, scale), expected, "{most} {scale:?}");
    }
}

#[test]
fn a_heat_map_cell_is_drawn_below_its_bucket_bound() {
    let bucket = |bound: &str, count| {
        (bound.to_owned(), Series { labels: serde_json::Map::default(), points: vec![(1.0, count)] })
    };
    let mut svg = String::new();
    let panel = &crate::dashboards::ALL[1].panels[0];
    draw_heat_map(&mut svg, panel, &[bucket("0.001", 5.0), bucket("+Inf", 5.0)], (0.0, 2.0));
    let cell = svg.lines().find(|line| line.contains("fill-opacity")).unwrap();
    let bound = svg.lines().find(|line| line.contains(">1 ms<")).unwrap();
    let top = cell.split(" y=\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    assert!(bound.contains(&format!("y1=\"{top}\"")), "{svg}");
}

#[test]
fn numbers_are_formatted_with_short_units() {
    for (value, scale, text) in [
        (0.0, Scale::Count, "0"),
        (12_345.0, Scale::Rate, "12.3 k/s"),
        (0.000_05, Scale::Seconds, "50 µs"),
        (0.0819, Scale::Seconds, "81.9 ms"),
        (1_048_576.0, Scale::Bytes, "1 MB"),
        (0.5, Scale::Share, "50 %"),
    ] {
        assert_eq!(short(value, scale), text);
    }
}
