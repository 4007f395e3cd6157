# shellcheck shell=bash disable=SC2154 # scripts/dist sets the variables
# Writes the charts, the plain manifests and the krew manifest.

# Replaces the registry `localhost` of the images in these files.
use_registry() {
  local registry=${REGISTRY:-localhost}
  sed -i -E -e "s|localhost/aryavarth/|${registry%/}/aryavarth/|" -e "s|^( *registry:) localhost$|\1 ${registry%/}|" "$@"
}

write_charts_and_manifests() {
  local top=$stage/$name chart
  use_registry "$top"/charts/*/{Chart,values}.yaml "$top"/deploy/{operator,compose-three-members}.yaml "$top/compose.yaml"
  for chart in "$top"/charts/*; do
    [ -z "${SOURCE_URL:-}" ] || printf 'home: %s\nsources: ["%s"]\n' "$SOURCE_URL" "$SOURCE_URL" >>"$chart/Chart.yaml"
    helm package "$chart" --destination "$dist"
  done
  cp "$top"/deploy/{crds,operator}.yaml "$dist"
}

# krew names the plugin after this file, and links kubectl-kvs to the client.
write_krew_manifest() {
  local tarball platform
  {
    cat <<MANIFEST
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: kvs
spec:
  version: v$version
  homepage: ${SOURCE_URL:-$DOWNLOAD_URL}
  shortDescription: Inspect, back up and repair Aryavarth KVS stores
  description: Shows the state of KvsStores, names the cause of a problem, and backs up, restores and repairs a store.
  platforms:
MANIFEST
    for tarball in "$dist/$name"-linux-*.tar.gz; do
      platform=${tarball##*-linux-}
      cat <<PLATFORM
    - selector: {matchLabels: {os: linux, arch: ${platform%.tar.gz}}}
      uri: ${DOWNLOAD_URL%/}/${tarball##*/}
      sha256: $(sha256sum "$tarball" | cut -d' ' -f1)
      files: [{from: $name/bin/kvs-client, to: .}, {from: $name/LICENSE, to: .}]
      bin: kvs-client
PLATFORM
    done
  } >"$dist/kvs.yaml"
}
