# shellcheck shell=bash disable=SC2154 # tests/bin/install sets the variables
# Installs the tarball, the Debian package and the krew plugin.

step "checksums" as_user 'cd dist; sha256sum --check --strict SHA256SUMS; [ "$(wc -l <SHA256SUMS)" = "$(($(ls | wc -l) - 1))" ]'
step "bill of materials" as_user '
  for name in kvs-engine sled openraft kube luau0-src glibc; do
    jq --exit-status --arg name $name "any(.components[]; .name == \$name and .licenses[0].expression != null)" dist/*.cdx.json
  done
  # Crates of the tests are not shipped.
  jq --exit-status "all(.components[]; .name != \"proptest\")" dist/*.cdx.json
  grep "^===== tokio-" unpacked/THIRD-PARTY-LICENSES'

step "tarball" isolated "for path in bin share; do mount -t tmpfs none /usr/local/\$path; done
$(block "$install" sh "## Packages")"'
  kvs-server --data-dir tarball-data --engine sled &
  eventually kvs-client check
  kubectl kvs --help
  for program in kvs-server kvs-client; do
    groff -man -Tascii -P -cbu /usr/local/share/man/man1/$program-backup.1 | grep SYNOPSIS
    source /usr/local/share/bash-completion/completions/$program
    COMP_WORDS=($program backup --he) COMP_CWORD=2
    $(complete -p $program | grep -o "_kvs[^ ]*") $program --he backup || true
    [ "${COMPREPLY[*]}" = --help ]
    test -s /usr/local/share/zsh/site-functions/_$program -a -s /usr/local/share/fish/vendor_completions.d/$program.fish
  done' unshare --mount --pid --fork --kill-child

step "a store from the tarball" isolated "$root/tests/bin/tarball dist/*.tar.gz"

# Only the module knows the name box, so the programs must report it as unknown instead of crashing in the module.
[ "$purpose" = test ] || step "a host with NSS modules" isolated "export LD_LIBRARY_PATH=$TOOLS/nss"'
  echo "hosts: myhostname files dns" >nsswitch.conf
  echo "nameserver 127.0.0.1" >resolv.conf
  for file in nsswitch.conf resolv.conf; do mount --bind $file /etc/$file; done
  hostname box
  getent hosts box
  for program in "kvs-server --data-dir nss-data" "kvs-client get key"; do
    status=0
    timeout 20 unpacked/bin/$program --addr box:4000 2>nss.log || status=$?
    grep box nss.log
    [ $status -gt 0 -a $status -lt 124 ]
  done'"
  $root/tests/bin/tarball dist/*.tar.gz" unshare --mount --uts

step "krew plugin" isolated "export KREW_ROOT=\$PWD/krew KREW_NO_UPGRADE_CHECK=1
  python3 -m http.server --bind 127.0.0.1 --directory dist 8000 &
  eventually listens 8000
  $TOOLS/krew install --manifest dist/kvs.yaml
  PATH=\$PWD/krew/bin:\$PATH kubectl kvs doctor --help" unshare --pid --fork --kill-child

# The package runs under a real systemd, in a container. CAP_SYS_ADMIN lets systemd isolate the service.
cat >"$directory/debian.sh" <<DEBIAN
cd /mnt
$(declare -f eventually)
sudo() { "\$@"; }
eventually systemctl start dbus
# On a machine, systemd does this itself. Credentials need it.
mount --make-rshared /
$(block "$pages/docs/linux.md" sh "## 1. Install the server" | sed 's/^kvs-client/eventually &/')
kvs-client set kept yes
test -e /usr/share/doc/aryavarth-kvs/docs/runbooks.md
dpkg --verify aryavarth-kvs | (! grep .)

# An upgrade leaves the server running.
server=\$(systemctl show --property MainPID kvs-server)
dpkg --install dist/*.deb
[ "\$(systemctl show --property MainPID kvs-server)" = "\$server" ]

# Settings and a token, as the page describes them.
mkdir -p /etc/kvs /etc/systemd/system/kvs-server.service.d
(umask 077; od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >/etc/kvs/tokens)
$(block "$pages/docs/linux.md" sh "### Let the server read the token")
echo KVS_ADDR=0.0.0.0:4100 >/etc/default/kvs-server
echo '$(block "$pages/docs/linux.md" ini)' >/etc/systemd/system/kvs-server.service.d/override.conf
systemctl daemon-reload
systemctl restart kvs-server
eventually kvs-client --addr 127.0.0.1:4100 --token-file /etc/kvs/tokens exists kept
echo another-token-of-some-length >/etc/kvs/tokens
eventually kvs-client --addr 127.0.0.1:4100 --token-file /etc/kvs/tokens exists kept

dpkg --purge aryavarth-kvs
if systemctl is-active kvs-server; then exit 1; fi
test -e /var/lib/kvs/MANIFEST
DEBIAN
step "Debian package" isolated "podman import --quiet $TOOLS/debian.tar localhost/debian
  podman run --detach --name debian --network none --systemd always --cap-add SYS_ADMIN --volume \$PWD/dist:/mnt/dist:ro \
    localhost/debian /lib/systemd/systemd --unit basic.target
  podman cp debian.sh debian:/
  podman exec debian bash -euxo pipefail /debian.sh || { podman exec debian journalctl --unit kvs-server; exit 1; }
  podman rm --force --time 0 debian"
