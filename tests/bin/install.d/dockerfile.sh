# shellcheck shell=bash disable=SC2154 # tests/bin/install sets the variables
# Builds both images with the Dockerfile alone, and runs them.

# Makes an image like Rust's official one: Debian, a C compiler and this machine's toolchain. It also has the crates, so
# the build needs no network, and it turns the optimizations off, which would take most of the time.
make_rust_image() {
  local context=$directory/rust sysroot
  sysroot=$(rustc --print sysroot)
  mkdir -p "$context/files"/{usr/local,root/.cargo}
  cp --recursive "$sysroot"/{bin,lib} "$context/files/usr/local"
  cargo vendor --locked --quiet "$context/files/crates"
  cat >"$context/files/root/.cargo/config.toml" <<'CARGO'
source.crates-io.replace-with = "local"
source.local.directory = "/crates"
profile.release = {opt-level = 0, package = {kvs-operator.opt-level = 0, kvs-client.opt-level = 0, k8s-openapi.opt-level = 0}}
profile.production = {lto = "off", codegen-units = 16}
CARGO
  cp "$TOOLS/debian.tar" "$context"
  printf 'FROM scratch\nADD debian.tar /\nCOPY files /\nENV PATH=/usr/local/bin:/usr/bin\n' >"$context/Dockerfile"
  isolated "buildah bud --isolation chroot --tag localhost/rust rust && rm -r rust"
}
step "make an image with Rust" make_rust_image

build="buildah bud --isolation chroot --layers --build-arg RUST_IMAGE=localhost/rust"
step "build the images with the Dockerfile" isolated "cd $root
  $(block "$install" sh "### Images on a Mac, or without Rust" | sed "s|^docker build|$build|; s|/aryavarth/|/built/|")"
step "run these images" isolated "
  docker run --rm localhost/built/kvs-operator:$version --version | grep -F $version
  docker run --detach --name built localhost/built/kvs-server:$version --allow-unauthenticated
  eventually docker exec built kvs-client check"
