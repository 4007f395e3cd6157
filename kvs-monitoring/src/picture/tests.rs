//! Tests the content and the number formats of the SVG images.

use super::*;

#[test]
fn each_picture_in_docs_shows_every_panel() {
    for dashboard in crate::dashboards::ALL {
        let path = format!("{}/../docs/pictures/{}.svg", env!("CARGO_MANIFEST_DIR"), dashboard.name);
        let picture = std::fs::read_to_string(path).unwrap();
        for panel in dashboard.panels {
            let title = format!(">{}<title>", escaped(panel.title));
            assert!(picture.contains(&title), "{}: make dashboards draws {}", dashboard.name, panel.title);
        }
        assert!(!picture.contains("nothing to show"), "{} has a panel without data", dashboard.name);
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
    let panel = &crate::dashboards::ALL[0].panels[2];
    draw_lines(&mut svg, panel, &found, (1.0, 2.0));
    assert!(svg.contains(">the number 8 with a name that…<"), "{svg}");
    assert!(svg.contains(">and 3 more<") && !svg.contains("number 7 with"), "{svg}");
    assert_eq!(in_order(&found[..3])[0].0, found[0].0);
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
