//! Lets fields of a spec take values in the forms that Kubernetes' own kinds take: a size as a number or a string, and
//! an empty string for an unset name.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{Schema, json_schema};
use serde::{Deserialize, Deserializer};

/// Reads a quantity that is a number or a string.
pub(super) fn quantity<'a, D: Deserializer<'a>>(deserializer: D) -> Result<String, D::Error> {
    Ok(Quantity::deserialize(deserializer)?.0)
}

/// Like [`quantity`], for an optional field.
pub(super) fn optional_quantity<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<Quantity>::deserialize(deserializer)?.map(|quantity| quantity.0))
}

/// Reads an optional name. An empty name counts as unset.
pub(super) fn optional_name<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<String>::deserialize(deserializer)?.filter(|name| !name.is_empty()))
}

/// The CEL expression for the quantity in `field`, which is a number or a string. `quantity(string(field))` would
/// exceed the cost limit of a rule, because the API server can't estimate the length of a converted string.
fn cel_quantity(field: &str) -> String {
    format!("({field} == string({field}) ? quantity({field}) : quantity('0').add({field}))")
}

/// The CEL expression that is true if [`cel_quantity`] can read `field`.
fn cel_is_quantity(field: &str) -> String {
    format!("({field} != string({field}) || isQuantity({field}))")
}

/// The schema of the field `name`, which holds a positive number of bytes.
pub(super) fn positive_bytes_schema(name: &str, example: &str) -> Schema {
    let rule = format!("{}.isGreaterThan(quantity('0'))", cel_quantity("self"));
    bytes_schema(&rule, &format!("{name} must be a positive quantity{example}"))
}

/// The schema of the field `name`, which holds `least` to `most` bytes.
pub(super) fn bounded_bytes_schema(name: &str, least: &str, most: &str, example: &str) -> Schema {
    let own = cel_quantity("self");
    let rule = format!("{own}.compareTo(quantity('{least}')) >= 0 && {own}.compareTo(quantity('{most}')) <= 0");
    bytes_schema(&rule, &format!("{name} must be a quantity of {least} to {most}, such as {example}"))
}

fn bytes_schema(rule: &str, message: &str) -> Schema {
    json_schema!({
        "x-kubernetes-int-or-string": true,
        "maxLength": 20,
        "x-kubernetes-validations": [{"rule": format!("{} && {rule}", cel_is_quantity("self")), "message": message}]
    })
}
