//! Removes the keys that `object_store` can't represent from the XML of a listing. A bucket allows keys such as `a//b`,
//! but one of them would fail the whole listing. No backup has such a key.

use object_store::path::Path;

/// The elements of a listing that name one key or prefix, each with its element for the name: in S3 and Google Cloud
/// Storage, and then in Azure.
const ENTRIES: [(&str, &str); 4] =
    [("Contents", "Key"), ("CommonPrefixes", "Prefix"), ("Blob", "Name"), ("BlobPrefix", "Name")];

/// Whether a request with this query asks for a listing.
pub(super) fn is_listing(query: &str) -> bool {
    query.split('&').any(|option| matches!(option, "list-type=2" | "comp=list"))
}

pub(super) fn without_foreign_keys(listing: &str) -> String {
    ENTRIES.into_iter().fold(listing.to_owned(), |listing, (entry, name)| {
        let (start, end, mut rest, mut kept) =
            (format!("<{entry}>"), format!("</{entry}>"), &listing[..], String::new());
        while let Some((before, (inside, after))) =
            rest.split_once(&start).and_then(|(before, it)| Some((before, it.split_once(&end)?)))
        {
            kept += before;
            let key = inside.split_once(&format!("<{name}>")).and_then(|(_, text)| text.split('<').next());
            if key.is_none_or(is_usable) {
                kept.extend([&start, inside, &end]);
            }
            rest = after;
        }
        kept + rest
    })
}

/// Whether a key has no empty part, no `.` or `..`, and no control character, also as a reference such as `&#x1;`.
fn is_usable(key: &str) -> bool {
    let is_control = |reference: &str| {
        let digits = reference.split(';').next().unwrap_or_default();
        let code = digits.strip_prefix('x').map_or_else(|| digits.parse(), |hex| u8::from_str_radix(hex, 16));
        code.is_ok_and(|code| code.is_ascii_control())
    };
    Path::parse(key).is_ok() && !key.split("&#").skip(1).any(is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_that_are_no_paths_are_removed() {
        let listing = |keys: &[&str], prefixes: &[&str]| {
            let keys = keys.iter().map(|key| format!("<Contents><Key>{key}</Key><Size>1</Size></Contents>"));
            let prefixes = prefixes.iter().map(|it| format!("<CommonPrefixes><Prefix>{it}</Prefix></CommonPrefixes>"));
            format!(
                "<ListBucketResult><Prefix>a/</Prefix>{}</ListBucketResult>",
                keys.chain(prefixes).collect::<String>()
            )
        };
        let found = listing(&["a//b", "a/it&#39;s", "a/..", "a/&#x1;", "a/&#10;", "a/z"], &["a//", "a/one/", "a/./"]);
        assert_eq!(without_foreign_keys(&found), listing(&["a/it&#39;s", "a/z"], &["a/one/"]));
    }
}
