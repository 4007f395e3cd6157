# shellcheck shell=bash disable=SC2154 # tests/bin/install sets the variables
# Installs the images, the charts and the plain manifests on a new Kubernetes.

state=.cluster/dist
cluster() { "$TOOLS/cluster" "$1" --name dist --state $state "${@:2}"; }
at_exit 'cluster down >/dev/null 2>&1'
step "start Kubernetes" cluster up --tools "$TOOLS"
step "load the images" cluster load --tools "$TOOLS" "$directory"/dist/*-image-*.tar
on_cluster() { KUBECONFIG=$root/$state/kubeconfig as_user "PATH=$pages/bin:\$PATH
$1"; }

# README.md runs in a checkout after `make images`. The files of the release stand in for that.
mkdir -p "$directory/target/quick-images"
ln --symbolic "$pages/charts" "$directory/charts"
ln --symbolic "$pages/bin" "$directory/target/quick-images/bin"
step "Kubernetes in README.md" on_cluster "$(block "$pages/README.md" sh "" 2)
  kvs-client --store default/orders get hello | grep -x world
  helm uninstall kvs-operator --namespace kvs-system --wait"
step "Kubernetes in docs/install.md" on_cluster "$(block "$install" sh "## Kubernetes")
  $(grep -o 'kubectl exec [^`]*' "$install") | grep -x world
  kubectl kvs doctor quickstart
  helm uninstall kvs-operator --namespace kvs-system --wait"
step "plain manifests" on_cluster "
  kubectl delete kvsstores --all
  kubectl delete --filename dist/crds.yaml
  $(grep -o 'kubectl apply --server-side [^`]*' "$install")
  kubectl wait --for=condition=Established --filename dist/crds.yaml
  kubectl apply --filename unpacked/deploy/examples/engine-sled.yaml
  kubectl wait --for=condition=Ready --filename unpacked/deploy/examples/engine-sled.yaml --timeout=180s"
step "stop Kubernetes" cluster down
