# shellcheck shell=bash disable=SC2154 # scripts/dist sets the variables
# Writes the tarball, and the Debian package from the tarball's files.

# The programs write their own manual pages and completion scripts.
write_help() { # prefix
  local share=$1/share program
  mkdir -p "$share"/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
  for program in kvs-server kvs-client; do
    "$1/bin/$program" man --dir "$share/man/man1"
    "$1/bin/$program" completion bash >"$share/bash-completion/completions/$program"
    "$1/bin/$program" completion zsh >"$share/zsh/site-functions/_$program"
    "$1/bin/$program" completion fish >"$share/fish/vendor_completions.d/$program.fish"
  done
  cp "$share"/man/man1/{kvs-client-kubectl,kubectl-kvs}.1
}

write_tarball() {
  local top=$stage/$name
  install -D --target-directory "$top/bin" "$images"/bin/kvs-{server,client}
  # krew refuses an archive that contains a link.
  cp "$top/bin/kvs-client" "$top/bin/kubectl-kvs"
  write_help "$top"
  pack --directory "$stage" "$name" | gzip --no-name >"$dist/$name-linux-$architecture.tar.gz"
}

write_debian_package() {
  local top=$stage/$name package=$stage/debian
  local documents=$package/usr/share/doc/aryavarth-kvs
  mkdir -p "$package/usr"
  mv "$top/bin" "$top/share" "$package/usr"
  ln --symbolic --force kvs-client "$package/usr/bin/kubectl-kvs"
  mkdir "$package/usr/share/doc"
  mv "$top" "$documents"
  cp LICENSE "$documents/copyright"
  # Debian's zsh reads another directory than zsh's default.
  mv "$package"/usr/share/zsh/{site-functions,vendor-completions}
  gzip --no-name --best "$package"/usr/share/man/man1/*
  install -D --mode 644 --target-directory "$package/lib/systemd/system" deploy/*.service
  install -D --target-directory "$package/DEBIAN" scripts/dist.d/debian/*
  chmod -R u+rw,go=rX "$package"
  (cd "$package" && find lib usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum >DEBIAN/md5sums)
  grep . >"$package/DEBIAN/control" <<CONTROL
Package: aryavarth-kvs
Version: $version
Architecture: $architecture
Maintainer: Aryavarth
Installed-Size: $(du --summarize --apparent-size --block-size 1K "$package" | cut -f1)
Section: database
Priority: optional
${SOURCE_URL:+Homepage: $SOURCE_URL}
Description: durable key-value store that speaks JSON and Redis' protocol
 The server, its client and the plugin for kubectl. Every write is on disk
 before it is acknowledged. Three servers survive the loss of any one.
CONTROL
  dpkg-deb --root-owner-group -Zgzip --build "$package" "$dist/aryavarth-kvs_${version}_$architecture.deb"
}
