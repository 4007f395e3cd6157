# shellcheck shell=bash
# Builds a container image as an OCI archive from a Containerfile, without a daemon or a registry.
#
# Invariants: the build is reproducible, because the archive contains no timestamps or host names. buildah's temporary
# store is in the checkout and is deleted when the script exits.

image_store=$root/.cluster/buildah
# When root runs buildah, it stores a cache in this directory, which no flag changes.
notes=/var/lib/containers/cache
remove_image_store() {
  if [ -e "$image_store/no-notes-before" ]; then
    rm -f "$notes"/blob-info-cache-v1.*
    rmdir "$notes" "$(dirname "$notes")" 2>/dev/null || true
  fi
  rm -rf "$image_store"
}

buildah_here() {
  buildah --root "$image_store/root" --runroot "$image_store/run" --storage-driver vfs "$@"
}

# make_image NAME CONTEXT ARCHIVE [LABEL=VALUE...]: builds the Containerfile in the context directory.
make_image() {
  local name=$1 context=$2 archive=$3 label labels=()
  shift 3
  for label in "$@"; do labels+=(--label "$label"); done
  mkdir -p "$image_store" "$(dirname "$archive")"
  [ -e "$notes" ] || touch "$image_store/no-notes-before"
  # The build pulls no images, so the signature policy has no effect, but buildah requires the file.
  echo '{"default":[{"type":"insecureAcceptAnything"}]}' >"$image_store/policy.json"
  export TMPDIR=$image_store
  buildah_here bud --isolation chroot --timestamp 0 --no-cache --signature-policy "$image_store/policy.json" \
    "${labels[@]}" --tag "$name" --file "$context/Containerfile" "$context"
  rm -f "$archive.new"
  buildah_here push --quiet --signature-policy "$image_store/policy.json" "$name" "oci-archive:$archive.new:$name"
  mv "$archive.new" "$archive"
}
