# shellcheck shell=bash disable=SC2154 # scripts/dist sets the variables
# Lists what the static programs contain: a bill of materials in CycloneDX, and the texts of the licences.

# Prints cargo's metadata of each crate that is linked into a shipped program. luau0-src is a build dependency, but it
# holds the source and the licence of Luau, which is linked.
linked_crates() {
  cargo tree --locked --edges normal,no-proc-macro --prefix none --package kvs-server --package kvs-client --package kvs-operator |
    cut -d' ' -f1,2 | jq --raw-input . | jq --slurp . >"$stage/linked.json"
  cargo metadata --locked --format-version 1 --filter-platform "$(rustc --print host-tuple)" | jq --slurpfile linked "$stage/linked.json" \
    '[.packages[] | select(.name + " v" + .version | IN($linked[0][]) or startswith("luau0-src "))] | sort_by(.name, .version)'
}

write_materials() {
  local crate directory file
  linked_crates >"$stage/crates.json"
  jq --arg version "$version" --arg rust "$(rustc --version | cut -d' ' -f2)" --arg libc "$(getconf GNU_LIBC_VERSION | cut -d' ' -f2)" \
    --arg gcc "$(c++ -dumpversion)" '
    def component($name; $version; $license): {type: "library", name: $name, version: $version, licenses: [{expression: $license}]};
    {
      bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
      metadata: {component: (component("aryavarth-kvs"; $version; "Apache-2.0") + {type: "application"})},
      components: (
        # Old crates write "MIT/Apache-2.0" for "MIT OR Apache-2.0".
        map(component(.name; .version; .license | gsub(" ?/ ?"; " OR "))
          + if .source then {purl: "pkg:cargo/\(.name)@\(.version | @uri)"} else {} end)
        + [component("rust-std"; $rust; "MIT OR Apache-2.0"), component("glibc"; $libc; "LGPL-2.1-or-later"),
           component("libstdc++"; $gcc; "GPL-3.0-or-later WITH GCC-exception-3.1")])
    }' "$stage/crates.json" >"$dist/$name-$architecture.cdx.json"

  {
    jq --raw-output '.components[] | "\(.name) \(.version): \(.licenses[0].expression)"' "$dist/$name-$architecture.cdx.json"
    jq --raw-output '.[] | select(.source) | "\(.name)-\(.version) \(.manifest_path | rtrimstr("/Cargo.toml"))"' "$stage/crates.json" |
      while read -r crate directory; do
        find "$directory" -maxdepth 1 -type f -iregex '.*/\(licen[cs]e\|copying\|notice\)[^/]*' | LC_ALL=C sort | while read -r file; do
          printf '\n===== %s, %s\n\n' "$crate" "${file##*/}"
          cat "$file"
        done
      done
  } >"$stage/$name/THIRD-PARTY-LICENSES"
}
