//! Sums up the samples of all shards, and prints the four lists of `busiest`.

use std::collections::HashMap;
use std::hash::Hash;

use kvs_protocol::monitor::SCRIPT;
use serde_json::{Value, json};

use super::sample::{Counts, Sample};
use crate::error::Error;
use crate::escape;
use crate::output::{Output, about, print_info};
use crate::shell::command::grouping::{self, Sum};

/// A connection with a lower share of the requests counts for its host, because some programs connect for each request.
const MIN_SHARE_OF_CONNECTION: f64 = 0.01;

/// The requests per second for each name.
type Rates<Name> = HashMap<Name, f64>;

/// The names of a connection in `CLIENT LIST`.
#[derive(Default, Clone)]
pub(super) struct Names {
    pub(super) name: Option<String>,
    pub(super) token_name: Option<String>,
}

/// A line of a list.
struct Row {
    rate: f64,
    text: String,
    object: Value,
}

/// The rates of all shards.
#[derive(Default)]
struct Traffic {
    total: f64,
    keys: Rates<(u8, Vec<u8>)>,
    commands: Rates<String>,
    clients: Rates<String>,
}

impl Traffic {
    /// The dropped lines are assumed to be like the others.
    fn add(&mut self, sample: Sample, seconds: u32) {
        let rate = (sample.seen + sample.dropped) as f64 / f64::from(seconds);
        let rate_of_line = rate / sample.seen.max(1) as f64;
        self.total += rate;
        add_rates(&mut self.keys, sample.keys, rate_of_line);
        add_rates(&mut self.commands, sample.commands, rate_of_line);
        add_rates(&mut self.clients, sample.clients, rate_of_line);
    }
}

fn add_rates<Name: Hash + Eq>(rates: &mut Rates<Name>, counts: Counts<Name>, rate_of_line: f64) {
    for (name, count) in counts {
        *rates.entry(name).or_default() += count as f64 * rate_of_line;
    }
}

/// Prints the report. In JSON, it is one object. `names` has the clients by their addresses.
pub(super) fn print(
    samples: Vec<Sample>,
    names: &HashMap<String, Names>,
    seconds: u32,
    limit: usize,
    output: Output,
) -> Result<(), Error> {
    let dropped: u64 = samples.iter().map(|sample| sample.dropped).sum();
    let missing = Vec::from_iter(samples.iter().flat_map(|sample| sample.missing.clone()));
    let mut traffic = Traffic::default();
    for sample in samples {
        traffic.add(sample, seconds);
    }

    let Traffic { total, keys, commands, clients } = traffic;
    let mut text = format!("{total:.0} requests a second, sampled for {seconds} s");
    let mut object =
        json!({"seconds": seconds, "requestsPerSecond": total, "droppedLines": dropped, "missingMembers": missing});
    let lists = [
        ("keys", "DB  KEY", top(keys.clone(), limit).map(key_row).collect()),
        ("prefixes", "DB  PREFIX", prefix_rows(keys, limit)),
        ("commands", "COMMAND", top(commands, limit).map(command_row).collect()),
        ("clients", "CLIENT", top(by_host(clients, total), limit).map(|client| client_row(client, names)).collect()),
    ];
    for (field, title, rows) in lists {
        text += &format!("\n\n{:>11}  {:>5}  {title}", "REQUESTS/S", "SHARE");
        let mut objects = Vec::new();
        for Row { rate, text: name, mut object } in rows {
            text += &format!("\n{rate:>11.1}  {:>4.0}%  {name}", 100.0 * rate / total);
            object["requestsPerSecond"] = rate.into();
            object["share"] = (rate / total).into();
            objects.push(object);
        }
        object[field] = objects.into();
    }
    output.report(&text, &object)?;

    if dropped > 0 {
        print_info(&format!("the figures are estimates, because the servers have dropped {dropped} lines"));
    }
    for member in missing {
        print_info(&format!("the sample lacks {}, which is away or runs an older release", escape::line(&member)));
    }
    Ok(())
}

/// The `limit` highest rates, the highest first.
fn top<Name: Ord>(rates: Rates<Name>, limit: usize) -> impl Iterator<Item = (Name, f64)> {
    let mut rates = Vec::from_iter(rates);
    rates.sort_unstable_by(|one, other| other.1.total_cmp(&one.1).then_with(|| one.0.cmp(&other.0)));
    rates.into_iter().take(limit)
}

fn key_row(((database, key), rate): ((u8, Vec<u8>), f64)) -> Row {
    Row { rate, text: format!("{database:>2}  {}", escape::bytes(&key)), object: about(&key, "db", database) }
}

fn prefix_rows(keys: Rates<(u8, Vec<u8>)>, limit: usize) -> Vec<Row> {
    let sums = keys.into_iter().map(|((database, key), rate)| Sum::of_key(database, key, rate));
    let row = |sum: Sum| Row {
        rate: sum.weight,
        text: format!("{:>2}  {}", sum.database, sum.name()),
        object: json!({"db": sum.database, "prefix": escape::bytes(&sum.prefix), "rest": sum.is_rest, "keys": sum.whole_keys()}),
    };
    grouping::group(sums.collect()).into_iter().take(limit).map(row).collect()
}

fn command_row((command, rate): (String, f64)) -> Row {
    Row { rate, text: escape::line(&command), object: json!({"command": command}) }
}

/// Replaces the port of each quiet connection by `*`.
fn by_host(clients: Rates<String>, total: f64) -> Rates<String> {
    let mut merged = Rates::new();
    for (address, rate) in clients {
        let address = match address.rsplit_once(':') {
            Some((host, _port)) if rate < MIN_SHARE_OF_CONNECTION * total => format!("{host}:*"),
            _ => address,
        };
        *merged.entry(address).or_default() += rate;
    }
    merged
}

fn client_row((address, rate): (String, f64), names: &HashMap<String, Names>) -> Row {
    let Names { name, token_name } = names.get(&address).cloned().unwrap_or_default();
    let mut text = if address == SCRIPT { format!("{SCRIPT} (the commands of scripts)") } else { address.clone() };
    text.extend(name.iter().map(|name| format!(" name={name}")));
    text.extend(token_name.iter().map(|name| format!(" token-name={name}")));
    Row { rate, text: escape::line(&text), object: json!({"address": address, "name": name, "tokenName": token_name}) }
}
