//! Defines `Place`, a point on the earth, and its score in a sorted set. The score is a cell of a grid of 2^26 by 2^26,
//! with the bits of its column and its row in turn, as in Redis. So each larger square of the grid is a range of scores.

use std::collections::BTreeSet;
use std::ops::Range;

const BITS: u32 = 26;
const CELLS: f64 = (1 << BITS) as f64;
/// The grid ends where the Mercator projection of web maps does.
const MAX_LATITUDE: f64 = 85.051_128_78;
/// The earth is a sphere with the radius that Redis uses, in meters.
const RADIUS: f64 = 6_372_797.560_856;
/// A search reads at most this many squares along each axis.
const MAX_SQUARES: i64 = 4;

/// A point, in degrees.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Place {
    pub(crate) longitude: f64,
    pub(crate) latitude: f64,
}

impl Place {
    /// `None` outside of the grid.
    pub(crate) fn new(longitude: f64, latitude: f64) -> Option<Self> {
        (longitude.abs() <= 180.0 && latitude.abs() <= MAX_LATITUDE).then_some(Self { longitude, latitude })
    }

    /// The center of a cell.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "any score stands for some cell")]
    pub(crate) fn of_score(score: f64) -> Self {
        let center = |bits: u64, max: f64| {
            let index = (0..32).fold(0, |index, bit| index | (bits >> (2 * bit) & 1) << bit) as f64;
            let edge = |index: f64| -max + index / CELLS * (2.0 * max);
            ((edge(index) + edge(index + 1.0)) / 2.0).clamp(-max, max)
        };
        Self { longitude: center(score as u64 >> 1, 180.0), latitude: center(score as u64, MAX_LATITUDE) }
    }

    pub(crate) fn score(self) -> f64 {
        interleave(cell(self.longitude, 180.0), cell(self.latitude, MAX_LATITUDE)) as f64
    }

    /// The usual geohash of eleven characters, whose grid reaches the poles. The last character is always `0`.
    pub(crate) fn text(self) -> Vec<u8> {
        let bits = interleave(cell(self.longitude, 180.0), cell(self.latitude, 90.0));
        let character = |index: u32| b"0123456789bcdefghjkmnpqrstuvwxyz"[(bits >> (47 - 5 * index) & 31) as usize];
        (0..10).map(character).chain(*b"0").collect()
    }

    /// The shortest way to another place, in meters.
    pub(crate) fn distance(self, other: Self) -> f64 {
        let (one, two) = (self.latitude.to_radians(), other.latitude.to_radians());
        let across = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        let along = ((two - one) / 2.0).sin();
        2.0 * RADIUS * (along * along + one.cos() * two.cos() * across * across).sqrt().min(1.0).asin()
    }

    /// Ascending ranges of scores that hold all places up to these distances along and across the meridian, in meters.
    pub(crate) fn surroundings(self, along: f64, across: f64) -> Vec<Range<f64>> {
        let degrees = (along / RADIUS).to_degrees();
        let [south, north] = [-degrees, degrees].map(|it| (self.latitude + it).clamp(-MAX_LATITUDE, MAX_LATITUDE));
        // Meridians are closest at the edge that is nearer to a pole.
        let sine =
            (across / RADIUS / 2.0).min(90f64.to_radians()).sin() / south.abs().max(north.abs()).to_radians().cos();
        let degrees = 2.0 * sine.min(1.0).asin().to_degrees();
        let (west, east) = (cell(self.longitude - degrees, 180.0) - 1, cell(self.longitude + degrees, 180.0) + 1);
        let (south, north) = ((cell(south, MAX_LATITUDE) - 1).max(0), cell(north, MAX_LATITUDE) + 1);
        let fits =
            |shift: &u32| ((east >> shift) - (west >> shift)).max((north >> shift) - (south >> shift)) < MAX_SQUARES;
        let shift = (0..BITS).find(fits).unwrap_or(BITS);
        // The meridian of 180° is in a column of its own, beyond the grid.
        let (last, mut squares) = (1 << (BITS - shift), BTreeSet::new());
        for column in (west >> shift..=east >> shift).map(|column| column.rem_euclid(last)) {
            for column in [column].into_iter().chain((column == 0).then_some(last)) {
                squares.extend((south >> shift..=north >> shift).map(|row| interleave(column, row)));
            }
        }
        squares.into_iter().map(|square| (square << (2 * shift)) as f64..((square + 1) << (2 * shift)) as f64).collect()
    }
}

/// The index of a cell on an axis from `-max` to `max`.
#[expect(clippy::cast_possible_truncation, reason = "the index has few bits")]
fn cell(degrees: f64, max: f64) -> i64 {
    ((degrees + max) / (2.0 * max) * CELLS).floor() as i64
}

fn interleave(column: i64, row: i64) -> u64 {
    let spread = |index: i64| (0..=BITS).fold(0, |bits, bit| bits | (index.cast_unsigned() >> bit & 1) << (2 * bit));
    spread(column) << 1 | spread(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_surroundings_hold_every_place_within_the_distance() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut near = |degrees: f64, spread: f64| degrees + (random.f64() * 2.0 - 1.0) * spread;
        for round in 0..20_000 {
            let spread = 400.0 / f64::from(1 << (round % 25));
            let mut place = |longitude, latitude, spread| Place {
                longitude: (near(longitude, spread).clamp(-181.0, 181.0) + 540.0) % 360.0 - 180.0,
                latitude: near(latitude, spread).clamp(-MAX_LATITUDE, MAX_LATITUDE),
            };
            let center = place([0.0, 180.0, 73.8][round % 3], [0.0, 85.0, -18.5, 60.0][round % 4], spread);
            let score = place(center.longitude, center.latitude, spread).score();
            let distance = center.distance(Place::of_score(score));
            let ranges = center.surroundings(distance, distance);
            assert!(ranges.len() <= 20 && ranges.iter().any(|range| range.contains(&score)), "{center:?}, {score}");
        }
    }
}
