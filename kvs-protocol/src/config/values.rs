//! Reads the values of settings in the forms that users write: an address with a host name, a number in quotes, and a
//! list with commas.

use std::fmt;
use std::marker::PhantomData;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::str::FromStr;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Unexpected, Visitor};

use crate::text::StrVisitor;

const ADDRESS_FORM: &str = "HOST:PORT, such as localhost:4000, 0.0.0.0:4000 or [::1]:4000";

/// Reads `HOST:PORT`, and resolves the host.
pub(super) fn address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SocketAddr>, D::Error> {
    struct Address(SocketAddr);
    impl<'de> Deserialize<'de> for Address {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_str(StrVisitor(ADDRESS_FORM, resolve)).map(Self)
        }
    }
    Ok(Option::deserialize(deserializer)?.map(|Address(address)| address))
}

/// The address of `HOST:PORT`. Prefers IPv4, as the defaults of the clients do.
fn resolve(text: &str) -> Result<SocketAddr, String> {
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    // A name needs a letter. The resolver would read a mistyped IP address, such as `10.0.1`, as another address.
    let is_name = |host: &str| {
        host.bytes().any(|byte| byte.is_ascii_alphabetic())
            && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
    };
    let parts = text.split_once(':').filter(|(host, _)| is_name(host));
    let parts = parts.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    let (host, port) = parts.ok_or_else(|| format!("expected {ADDRESS_FORM}"))?;
    // This name must work without the file /etc/hosts.
    if host.eq_ignore_ascii_case("localhost") {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    let found = (host, port).to_socket_addrs().map_err(|error| format!("cannot resolve {host}: {error}"))?;
    found.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| format!("{host} has no IP address"))
}

/// The type of a setting that is a number or a boolean.
pub(super) trait Scalar: FromStr {
    /// The valid values, for error messages.
    const EXPECTED: &str;
}

impl Scalar for u32 {
    const EXPECTED: &str = "a whole number from 0 to 4294967295, without a unit";
}

impl Scalar for u64 {
    const EXPECTED: &str = "a whole number from 0, without a unit";
}

impl Scalar for bool {
    const EXPECTED: &str = "true or false";
}

/// Reads a number or a boolean. It may be in quotes, as templates often write it.
pub(super) fn scalar<'de, D: Deserializer<'de>, T: Scalar>(deserializer: D) -> Result<Option<T>, D::Error> {
    deserializer.deserialize_any(ScalarVisitor(PhantomData))
}

struct ScalarVisitor<T>(PhantomData<T>);

impl<T: Scalar> ScalarVisitor<T> {
    fn parse<E: Error>(&self, text: &str, found: Unexpected<'_>) -> Result<Option<T>, E> {
        text.parse().map(Some).map_err(|_| E::invalid_value(found, self))
    }
}

impl<T: Scalar> Visitor<'_> for ScalarVisitor<T> {
    type Value = Option<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(T::EXPECTED)
    }

    fn visit_unit<E: Error>(self) -> Result<Option<T>, E> {
        Ok(None)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Option<T>, E> {
        self.parse(&value.to_string(), Unexpected::Bool(value))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Option<T>, E> {
        self.parse(&value.to_string(), Unexpected::Unsigned(value))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Option<T>, E> {
        self.parse(text, Unexpected::Str(text))
    }
}

/// Reads a list of texts, or one text with commas. An untagged enum would first copy a value of any shape, and so expand
/// nested aliases.
pub(super) fn list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    deserializer.deserialize_any(ListVisitor)
}

struct ListVisitor;

impl<'de> Visitor<'de> for ListVisitor {
    type Value = Vec<String>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list, or a text with commas between its items")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Vec<String>, E> {
        Ok(text.split(',').map(|address| address.trim().to_owned()).collect())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Vec<String>, E> {
        Ok(vec![number.to_string()])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Vec<String>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items))
    }
}
