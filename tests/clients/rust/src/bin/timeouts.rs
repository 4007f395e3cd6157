//! redis-rs with the timeouts of docs/connect.md, behind node/silent_proxy.js: timeouts HOST PORT PASSWORD.

use std::time::Duration;

use redis::{Client, Connection, RedisResult, TypedCommands, Value};

fn connect(client: &Client) -> RedisResult<Connection> {
    let store = client.get_connection_with_timeout(Duration::from_secs(2))?;
    store.set_read_timeout(Some(Duration::from_secs(10)))?;
    store.set_write_timeout(Some(Duration::from_secs(10)))?;
    Ok(store)
}

fn times_out<T>(result: RedisResult<T>) -> bool {
    result.is_err_and(|error| error.is_timeout())
}

fn main() -> RedisResult<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let (host, port, password) = (&arguments[1], &arguments[2], &arguments[3]);
    let client = Client::open(format!("redis://:{password}@{host}:{port}"))?;

    let mut store = connect(&client)?;
    assert!(times_out(store.incr("rust:silence-1", 1)));
    store = connect(&client)?;
    assert_eq!(store.get_int("rust:silence-1")?, Some(1));

    assert!(times_out(store.blpop("rust:silence-2", 1.0)));
    store = connect(&client)?;

    let mut subscriber = store.as_pubsub();
    subscriber.subscribe("rust:news")?;
    assert!(times_out(subscriber.ping_message::<Value>("silence-3")));
    // Dropping a subscriber unsubscribes, which would wait for another timeout.
    subscriber.set_read_timeout(Some(Duration::from_millis(1)))?;
    connect(&client)?.as_pubsub().subscribe("rust:news")?;
    println!("redis-rs: all well");
    Ok(())
}
