//! Implements the commands that store and read places. A place is a member of a sorted set, whose score is its
//! [geohash](crate::geohash).

use super::sorted_sets::zadd;
use crate::args::{Args, ONE_KEY, float, lower};
use crate::draft::Draft;
use crate::geohash::Place;
use crate::row::{READ, Row, WRITE, row};
use crate::value::{Failure, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("geoadd key [NX | XX] [CH] (longitude latitude member)...", -5, WRITE, ONE_KEY, geoadd,
        "Adds places, or moves them.").event(b'z', "zadd"),
    row("geopos key [member]...", -2, READ, ONE_KEY, geopos, "Returns the longitude and the latitude of places."),
    row("geohash key [member]...", -2, READ, ONE_KEY, geohash, "Returns the geohashes of places."),
    row("geodist key member other [M | KM | FT | MI]", -4, READ, ONE_KEY, geodist,
        "Returns the distance between two places."),
];

/// `GEOADD key [NX | XX] [CH] longitude latitude member [...]`, which is a `ZADD`.
fn geoadd(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, rest) = (args.key(), args.rest());
    let options: Vec<_> =
        rest.iter().map(|word| lower(word)).take_while(|it| matches!(&it[..], "nx" | "xx" | "ch")).collect();
    let (places, has) = (&rest[options.len()..], |name| options.iter().any(|option| option == name));
    if places.is_empty() || places.len() % 3 != 0 || has("nx") && has("xx") {
        return Err(Failure::syntax());
    }
    let scores = places.chunks(3).map(|words| Ok(place(words[0], words[1])?.score().to_string()));
    let scores: Vec<_> = scores.collect::<Result<_>>()?;
    let mut words = [&[&b"zadd"[..], key.name()], &rest[..options.len()]].concat();
    words.extend(scores.iter().zip(places.chunks(3)).flat_map(|(score, words)| [score.as_bytes(), words[2]]));
    zadd(draft, Args::new("zadd", ONE_KEY, args.database, &words))
}

/// `GEOPOS key [member ...]`.
fn geopos(draft: &mut Draft, args: Args) -> Result<Value> {
    describe(draft, args, |place| place.map_or(Value::NilArray, coordinates))
}

/// `GEOHASH key [member ...]`.
fn geohash(draft: &mut Draft, args: Args) -> Result<Value> {
    describe(draft, args, |place| Value::bytes_or_nil(place.map(Place::text)))
}

fn describe(draft: &mut Draft, mut args: Args, reply: fn(Option<Place>) -> Value) -> Result<Value> {
    let mut set = draft.sorted_set(&args.key())?;
    Value::bounded(args.map(|member| Ok(reply(set.score(member)?.map(Place::of_score)))))
}

/// `GEODIST key member member [unit]`.
fn geodist(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, one, other) = (args.key(), args.word(), args.word());
    let unit = match args.rest() {
        [] => 1.0,
        [word] => unit(word)?,
        _ => return Err(Failure::syntax()),
    };
    let mut set = draft.sorted_set(&key)?;
    let Some((one, other)) = set.score(one)?.zip(set.score(other)?) else { return Ok(Value::Nil) };
    Ok(distance(Place::of_score(one).distance(Place::of_score(other)) / unit))
}

pub(super) fn place(longitude: &[u8], latitude: &[u8]) -> Result<Place> {
    let (longitude, latitude) = (float(longitude)?, float(latitude)?);
    Place::new(longitude, latitude)
        .ok_or_else(|| Failure::invalid(format_args!("invalid longitude,latitude pair {longitude:.6},{latitude:.6}")))
}

/// The meters in a unit.
pub(super) fn unit(word: &[u8]) -> Result<f64> {
    match &lower(word)[..] {
        "m" => Ok(1.0),
        "km" => Ok(1000.0),
        "ft" => Ok(0.3048),
        "mi" => Ok(1609.34),
        _ => Err(Failure::invalid("unsupported unit provided. please use M, KM, FT, MI")),
    }
}

pub(super) fn coordinates(Place { longitude, latitude }: Place) -> Value {
    Value::Array(vec![Value::Double(longitude), Value::Double(latitude)])
}

pub(super) fn distance(number: f64) -> Value {
    Value::bytes(format!("{number:.4}"))
}
