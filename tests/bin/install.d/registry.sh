# shellcheck shell=bash disable=SC2154 # tests/bin/install sets the variables
# Pushes the images and charts to a real registry, and checks that charts and manifests name images that it has.

registry=127.0.0.1:5000
printf 'version: 0.1\nstorage: {inmemory: {}}\nhttp: {addr: %s}\n' $registry >"$directory/registry.yaml"
# Starts an empty registry, runs the commands, and looks up the images in the manifests that they print.
pushes() { # commands
  isolated "$TOOLS/docker-registry serve registry.yaml 2>registry.log &
    trap \"kill \$!\" EXIT
    eventually listens 5000
    ($1) >manifests
    grep -oE '[^\" ]+/aryavarth/kvs-[a-z]+:[0-9.]+' manifests | sort -u >images.txt
    [ \$(grep -c ^$registry/ images.txt) = 2 ] && [ \$(wc -l <images.txt) = 2 ] || exit 1
    for image in \$(cat images.txt); do skopeo inspect docker://\$image; done"
}
step "images in a registry" pushes "$(block "$install" sh "### Images for your registry" | sed "s/registry.example/$registry/")
  helm template dist/kvs-operator-$version.tgz --kube-version 1.36.0 --set global.imageRegistry=$registry"
step "images as Docker archives" as_user 'for image in dist/*-image-*.tar; do skopeo copy docker-archive:$image dir:$(mktemp -d -p .); done'

REGISTRY=$registry nested scripts/dist "$purpose" "$directory/release"
step "published images and charts" pushes "KVS_TOOLS=$TOOLS REGISTRY=$registry $root/scripts/publish \$PWD/release >&2
  for image in $registry/aryavarth/kvs-{server,operator}; do
    echo \"\$(skopeo inspect --raw docker://\$image:$version | sha256sum | cut -c -64)  \$image\"
  done | diff - $root/target/published >&2
  for chart in kvs-operator kvs-store; do
    helm template --plain-http --kube-version 1.36.0 oci://$registry/aryavarth/charts/\$chart --version $version
  done
  cat release/operator.yaml"
