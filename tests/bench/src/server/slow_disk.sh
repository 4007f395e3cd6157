#!/usr/bin/env bash
# Mounts an emulated disk at `files` in the current directory, and prints the name of its device. Unmounts it when
# standard input ends, which it also does if the benchmark is killed.
#
#   slow_disk.sh ext4|xfs COMMAND...    COMMAND starts the program of slow_disk.c
set -euo pipefail
file_system=$1
device=""

clean_up() {
  set +e
  trap '' INT TERM
  if [ -n "$device" ]; then
    umount --lazy files
    # The next user of this loop device would inherit the setting.
    echo "write back" >"/sys/block/$device/queue/write_cache"
    losetup --detach "/dev/$device"
  fi
  # The emulator exits when the loop device has closed its file.
  umount --lazy fuse
  wait
}
trap clean_up EXIT

mkdir files fuse
# In its own session, the emulator outlives a Ctrl-C, so the file system can still write while it is unmounted.
setsid "${@:2}" -f -o max_threads=256,max_idle_threads=256 fuse >&2 &
until [ -e fuse/disk ]; do
  kill -0 $!
  sleep 0.05
done

# With direct I/O, a loop device passes on many requests at once, and caches none.
path=$(losetup --find --show --direct-io=on fuse/disk)
device=${path#/dev/}
# Like a volume in a cloud, the disk has no cache that needs a flush.
echo "write through" >"/sys/block/$device/queue/write_cache"
case $file_system in
  ext4) mkfs.ext4 -q -b 4096 -E nodiscard,assume_storage_prezeroed=1 "$path" ;;
  xfs) mkfs.xfs -q -K "$path" ;;
esac
mount "$path" files
echo "$device"
read -r _ || true
