//! `Dialer`: opens authenticated connections to a Redis server. The address of a Sentinel leads to its primary.
//!
//! Invariant: a connection to a Sentinel is never returned, because a Sentinel would pass for a server without keys.

use std::path::Path;
use std::time::Duration;

use kvs_protocol::Token;

use super::address::RedisAddress;
use super::connection::{RedisConnection, Reply};
use super::flags::RedisAccess;
use super::info::Info;
use super::tls::{self, Tls};
use crate::connection::address::Address;
use crate::connection::security::read_password;
use crate::connection::stream::Stream;
use crate::error::Error;

/// The environment variables in which `redis-cli` and `valkey-cli` take the password.
const PASSWORD_VARIABLES: [&str; 2] = ["REDISCLI_AUTH", "VALKEYCLI_AUTH"];

pub(super) struct Dialer {
    address: RedisAddress,
    access: RedisAccess,
    /// The time limit of each exchange.
    limit: Duration,
}

/// A new connection.
pub(super) struct Dialed {
    pub(super) connection: RedisConnection,
    pub(super) info: Info,
    pub(super) has_sentinel: bool,
}

impl Dialer {
    pub(super) fn new(address: &RedisAddress, access: &RedisAccess, limit: Duration) -> Self {
        Self { address: address.clone(), access: access.clone(), limit }
    }

    pub(super) async fn dial(&self) -> Result<Dialed, Error> {
        let (mut connection, info) = self.connect(&self.address).await?;
        if !info.is_sentinel() {
            return Ok(Dialed { connection, info, has_sentinel: false });
        }
        let primary = RedisAddress { address: self.primary(&mut connection).await?, ..self.address.clone() };
        let (connection, info) = self.connect(&primary).await?;
        if info.is_sentinel() || info.is_replica() {
            let cause = format!("the Sentinel names {}, which is not a primary", primary.address);
            return Err(Error::Condition(format!("{cause}; try again after the failover")));
        }
        Ok(Dialed { connection, info, has_sentinel: true })
    }

    async fn connect(&self, address: &RedisAddress) -> Result<(RedisConnection, Info), Error> {
        let (access, limit) = (&self.access, self.limit);
        let (place, tls) = (format!("Redis at {}", address.address), Tls::new(address, access)?);
        let advice = "check the address, and whether Redis runs there";
        let connecting = async {
            let broken =
                |cause: std::io::Error| Error::Broken { place: place.clone(), cause: cause.to_string(), advice };
            let stream = address.address.connect().await.map_err(broken)?;
            match &tls {
                Some(tls) => tls.connect(stream, &place).await,
                None => Ok(Box::new(stream) as Box<dyn Stream>),
            }
        };
        let connected = tokio::time::timeout(limit, connecting).await;
        let stream = connected.map_err(|_| Error::Timeout { place: place.clone(), limit, advice })??;
        // With TLS 1.3, a server refuses a client's certificate only after the handshake.
        let advice =
            if address.is_tls { tls::CLIENT_ADVICE } else { "if it uses TLS, begin the address with rediss://" };
        let mut connection = RedisConnection::new(stream, place, limit, advice);
        let login = match log_in(&mut connection, address, access.redis_password_file.as_deref()).await {
            Err(error) if !matches!(error, Error::Security(_)) => return Err(error),
            login => login,
        };
        match connection.all_when_ready(&[vec![b"INFO"]]).await.map(|replies| Info::of(&replies)) {
            // A Sentinel that needs no password does not have the users of its primary.
            Ok(info) if info.is_sentinel() => Ok((connection, info)),
            info => login.and(info).map(|info| (connection, info)),
        }
    }

    /// Asks a Sentinel for the address of the primary.
    async fn primary(&self, sentinel: &mut RedisConnection) -> Result<Address, Error> {
        let listed = sentinel.one(&[b"SENTINEL", b"MASTERS"]).await?.into_array().unwrap_or_default();
        let names: Vec<String> = listed.iter().filter_map(|primary| text(primary.field("name")?)).collect();
        let name = match (&self.access.redis_sentinel_name, &names[..]) {
            (Some(name), _) if names.contains(name) => name,
            (None, [only]) => only,
            _ => {
                let cause = format!("{} is a Sentinel for the primaries [{}]", self.address.address, names.join(", "));
                return Err(Error::Usage(format!("{cause}; choose one with --redis-sentinel-name")));
            }
        };
        // During a failover, this command names the new primary earlier than the list does.
        let found = sentinel.one(&[b"SENTINEL", b"GET-MASTER-ADDR-BY-NAME", name.as_bytes()]).await?;
        address_of(found).ok_or_else(|| sentinel.unexpected("SENTINEL"))
    }
}

fn text(reply: &Reply) -> Option<String> {
    Some(String::from_utf8_lossy(reply.bytes()?).into_owned())
}

fn address_of(reply: Reply) -> Option<Address> {
    let [host, port] = reply.into_pair()?;
    let (host, port) = (text(&host)?, text(&port)?);
    format!("{host}:{port}").parse().or_else(|_| format!("[{host}]:{port}").parse()).ok()
}

/// Authenticates. The password comes from the URL, or else from the file, or else from the environment.
async fn log_in(connection: &mut RedisConnection, address: &RedisAddress, file: Option<&Path>) -> Result<(), Error> {
    let variable = |name| std::env::var(name).ok().filter(|word| !word.is_empty());
    let password = match (&address.password, file) {
        (Some(password), _) => Some(password.clone()),
        (None, Some(file)) => Some(read_password(file)?),
        (None, None) => PASSWORD_VARIABLES.into_iter().find_map(variable).map(Token::new),
    };
    // Without a password, the only word before the `@` is sent alone, so Redis takes it as the password.
    let words: Vec<&[u8]> = address.user.iter().chain(&password).map(Token::as_bytes).collect();
    if words.is_empty() {
        return Ok(());
    }
    match connection.all([[&[&b"AUTH"[..]], &words[..]].concat()]).await?.pop() {
        // Redis before version 6 has no WRONGPASS.
        Some(Reply::Error(text)) if text == "ERR invalid password" => Err(connection.refused("WRONGPASS")),
        // Like `redis-cli`, continue if the server needs no password. If it needs one, it refuses the next command.
        // The text is not shown, because a server without `AUTH` quotes the arguments.
        Some(Reply::Error(text)) if !text.starts_with("ERR") => Err(connection.refused(&text)),
        _ => Ok(()),
    }
}
