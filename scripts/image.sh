# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Builds a container image without a daemon or a registry. Its archive is both an OCI and a Docker archive.
#
# Invariants: the build is reproducible, because the archive contains no timestamps or host names. buildah's temporary
# store is in the checkout and is deleted when the script exits.

# shellcheck disable=SC2034 # read by the scripts that source this file
image_programs=("buildah=Debian's buildah" "jq=Debian's jq")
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

# make_image NAME ARCHIVE ARGUMENTS...: runs `buildah bud` with the arguments, and writes the image into the archive.
make_image() {
  local name=$1 archive=$2 layout=$image_store/layout manifest
  shift 2
  mkdir -p "$image_store" "$(dirname "$archive")"
  [ -e "$notes" ] || touch "$image_store/no-notes-before"
  # The build pulls no images, so the signature policy has no effect, but buildah requires the file.
  echo '{"default":[{"type":"insecureAcceptAnything"}]}' >"$image_store/policy.json"
  export TMPDIR=$image_store
  buildah_here bud --isolation chroot --timestamp 0 --no-cache --signature-policy "$image_store/policy.json" --tag "$name" "$@"
  rm -rf "$layout"
  buildah_here push --quiet --signature-policy "$image_store/policy.json" "$name" "oci:$layout:$name"
  # `docker load` and minikube read manifest.json instead of the OCI index.
  manifest=$layout/blobs/$(jq --raw-output '.manifests[0].digest | sub(":"; "/")' "$layout/index.json")
  jq --compact-output --arg name "$name" 'def path: "blobs/" + (.digest | sub(":"; "/"));
    [{Config: (.config | path), RepoTags: [$name], Layers: [.layers[] | path]}]' "$manifest" >"$layout/manifest.json"
  pack --file "$archive.new" --directory "$layout" blobs index.json manifest.json oci-layout
  mv "$archive.new" "$archive"
}
