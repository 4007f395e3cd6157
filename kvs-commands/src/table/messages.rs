//! Implements publish and subscribe. A message is an effect of its draft, so it is sent only if the draft is stored,
//! and it reaches the subscribers on all members. The confirmations of a subscription go through the client's inbox,
//! so the functions' own replies are not written.

use kvs_protocol::channels::HIDDEN;

use crate::args::{ALL_KEYS, Args, NO_KEY, ONE_KEY};
use crate::channels::Channels;
use crate::channels::Topic::{self, Channel, Pattern, Shard};
use crate::channels::change::Later;
use crate::channels::tracker::CHANNEL as INVALIDATIONS;
use crate::draft::Draft;
use crate::encoding::to_outcome;
use crate::host::Host;
use crate::label::Label;
use crate::rights::Rights;
use crate::row::Control::{Quit, Reset, Subscribe};
use crate::row::{
    Coverage, INSPECT, NO_DATABASE, NamedChannels, OPEN, PUBLISH, Permission, Row, Run, group_row, parent_row, row,
};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("publish channel message", 3, PUBLISH, NO_KEY, publish, "Sends a message to the subscribers of a channel.")
        .needs(Permission::ByWords(scope_of_publish)).channels(NamedChannels::First),
    row("spublish channel message", 3, PUBLISH, NO_KEY, publish,
        "Sends a message to the subscribers of a shard channel.").needs(NO_DATABASE).shard_channels(ONE_KEY)
        .channels(NamedChannels::First),
    subscription("subscribe channel...", -2, subscribe, "Subscribes to channels.").channels(NamedChannels::All),
    subscription("psubscribe pattern...", -2, subscribe, "Subscribes to the channels that match patterns.")
        .channels(NamedChannels::Patterns),
    subscription("ssubscribe channel...", -2, subscribe, "Subscribes to shard channels.").shard_channels(ALL_KEYS)
        .channels(NamedChannels::All),
    subscription("unsubscribe [channel]...", -1, unsubscribe, "Ends subscriptions to channels."),
    subscription("punsubscribe [pattern]...", -1, unsubscribe, "Ends subscriptions to patterns."),
    subscription("sunsubscribe [channel]...", -1, unsubscribe, "Ends subscriptions to shard channels.")
        .shard_channels(ALL_KEYS),
    parent_row("pubsub", &[
        inspection("pubsub|channels [pattern]", -2, channels, "Returns the channels that have subscribers."),
        inspection("pubsub|numpat", 2, count_patterns, "Counts the patterns that have subscribers."),
        inspection("pubsub|numsub [channel]...", -2, count_subscribers, "Counts the subscribers of each channel."),
        inspection("pubsub|shardchannels [pattern]", -2, channels, "Returns the shard channels that have subscribers."),
        inspection("pubsub|shardnumsub [channel]...", -2, count_subscribers,
            "Counts the subscribers of shard channels."),
    ], "Describes the subscriptions on all members."),
];

/// Publishes a note of the server on a reserved channel. Clients can't send it.
pub(crate) const NOTE: &Row =
    &row("note channel message", 3, PUBLISH, NO_KEY, note, "Writes a note into the log.").needs(NO_DATABASE);

/// `PING` of a subscriber in RESP2. Its reply has the shape of a message.
const SUBSCRIBER_PING: &Row =
    &Row::new("ping", -1, OPEN, Run::Pure(ping), "Returns pong and the given message.").heartbeat();

const fn inspection(
    usage: &'static str,
    arity: i64,
    run: fn(&Channels, &Rights, Args) -> Result<Value>,
    summary: &'static str,
) -> Row {
    Row::new(usage, arity, INSPECT, Run::Channels(run), summary).covers(Coverage::Group)
}

const fn subscription(
    usage: &'static str,
    arity: i64,
    run: fn(&dyn Host, Args) -> Result<Value>,
    summary: &'static str,
) -> Row {
    group_row(usage, arity, INSPECT, run, summary).control(Subscribe).label(Label::Ping)
}

/// The row that runs for a subscriber in RESP2. Such a client can't tell other replies from messages.
pub(crate) fn row_for_subscriber(row: &'static Row) -> Result<&'static Row> {
    match row.control {
        Some(Subscribe | Quit | Reset) => Ok(row),
        _ if row.is_heartbeat() => Ok(SUBSCRIBER_PING),
        _ => Err(Failure::invalid(format_args!(
            "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
             context",
            row.name
        ))),
    }
}

/// What the names in a command stand for.
pub(crate) fn topic_of(command: &str) -> Topic {
    match command {
        "psubscribe" | "punsubscribe" => Pattern,
        "spublish" | "ssubscribe" | "sunsubscribe" | "pubsub|shardchannels" | "pubsub|shardnumsub" => Shard,
        _ => Channel,
    }
}

/// `PUBLISH channel message` and `SPUBLISH`.
fn publish(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (topic, name) = (topic_of(args.command), args.word());
    let channel = topic.listed(name);
    draft.check_key(&channel)?;
    if topic == Shard && draft.scripts.shards.get().is_some_and(|shards| shards.is_split()) {
        draft.check_slot(name)?;
    }
    if channel.starts_with(HIDDEN) {
        return Err(Failure::invalid("shard channels that begin with \\0 are reserved"));
    }
    let receivers = draft.channels.map_or(0, |channels| channels.receivers(&channel));
    draft.publish(channel, args.word().to_vec())?;
    Ok(Value::count(receivers))
}

/// A message on a channel of the keyspace would pass for a notification about any key. All teams share the channel of
/// invalidations.
fn scope_of_publish(_: u8, words: &[&[u8]]) -> Scope {
    match words[1] {
        name if name.starts_with(b"__keyspace@") || name.starts_with(b"__keyevent@") => Scope::STORE,
        INVALIDATIONS => Scope::ALL_NAMES,
        _ => Scope::NOTHING,
    }
}

fn note(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let channel = args.word().to_vec();
    draft.publish(channel, args.word().to_vec()).map(|()| OK)
}

/// `SUBSCRIBE channel [channel ...]`, `PSUBSCRIBE` and `SSUBSCRIBE`.
fn subscribe(host: &dyn Host, mut args: Args) -> Result<Value> {
    let (client, topic, names) = (host.client(), topic_of(args.command), args.rest());
    if topic == Pattern {
        names.iter().try_for_each(|_| args.pattern().map(drop))?;
    }
    if let Some(shards) = client.shards().filter(|_| topic == Shard) {
        names.iter().try_for_each(|name| shards.check_owner(name))?;
    }
    client.set_rights(host.rights());
    let subscriber = client.subscriber_of(host.channels());
    subscriber.subscribe(args.command, topic, names, client.version(), || reply_later(host, OK))?;
    Ok(OK)
}

/// `UNSUBSCRIBE [channel ...]`, `PUNSUBSCRIBE` and `SUNSUBSCRIBE`.
fn unsubscribe(host: &dyn Host, args: Args) -> Result<Value> {
    let (client, topic) = (host.client(), topic_of(args.command));
    let subscriber = client.subscriber_of(host.channels());
    subscriber.unsubscribe(args.command, topic, args.rest(), client.version(), reply_later(host, OK));
    Ok(OK)
}

/// Lets the running command wait until its subscriptions are counted; `None` if it must reply at once.
pub(super) fn reply_later(host: &dyn Host, reply: Value) -> Option<Later> {
    Some(Later { completion: host.defer()?, reply: to_outcome(Ok(reply), host.client().version()) })
}

/// `PUBSUB CHANNELS [pattern]` and `PUBSUB SHARDCHANNELS`.
fn channels(channels: &Channels, rights: &Rights, mut args: Args) -> Result<Value> {
    let pattern = if args.rest().is_empty() { None } else { Some(args.pattern()?) };
    args.end()?;
    let mut names = permitted_names(channels, topic_of(args.command), rights);
    names.retain(|name| pattern.as_ref().is_none_or(|pattern| pattern.matches(name)));
    Ok(Value::strings(names))
}

/// `PUBSUB NUMPAT`.
fn count_patterns(channels: &Channels, rights: &Rights, _: Args) -> Result<Value> {
    Ok(Value::count(permitted_names(channels, Pattern, rights).len()))
}

fn permitted_names(channels: &Channels, topic: Topic, rights: &Rights) -> Vec<Vec<u8>> {
    channels.names(topic).into_iter().filter(|name| topic.is_permitted(name, rights)).collect()
}

/// `PUBSUB NUMSUB [channel ...]` and `PUBSUB SHARDNUMSUB`.
fn count_subscribers(channels: &Channels, rights: &Rights, args: Args) -> Result<Value> {
    let topic = topic_of(args.command);
    let count =
        |name: &[u8]| if rights.permit_channel(name) { channels.subscribers_of(&topic.listed(name)) } else { 0 };
    let pair = |name: &[u8]| [Value::bytes(name), Value::count(count(name))];
    Ok(Value::Array(args.flat_map(pair).collect()))
}

fn ping(args: Args) -> Result<Value> {
    match args.rest() {
        [] => Ok(Value::strings(["pong", ""])),
        [message] => Ok(Value::strings([b"pong", *message])),
        _ => Err(Failure::wrong_count("ping")),
    }
}
