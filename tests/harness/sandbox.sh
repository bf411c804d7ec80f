#!/usr/bin/env bash
# sandbox.sh COMMAND...: runs tests with the same free space and the same size of memory on every machine.
# A server removes old files on a nearly full disk, and takes its limits from the machine's memory.
# If the command fails, the files that it has left stay under their names.
set -euo pipefail
DISK_SIZE=64G
MEMORY_KIB=$((16 << 20))

if [ "${1:-}" != --inside ]; then
  if [ "$(id -u)" = 0 ] && unshare --mount true; then exec unshare --mount "$0" --inside "$@"; fi
  echo "sandbox: cannot mount, so the tests see the disk and the memory of this machine" >&2
  exec "$@"
fi
shift

# Tests start servers as other users too.
folder=$(mktemp -d --tmpdir zke.XXXX) && chmod 755 "$folder"
disk=$folder/t
mkdir "$disk"
truncate -s "$DISK_SIZE" "$folder/image"
mkfs.ext4 -q -m 0 -O ^has_journal -E lazy_itable_init=1,nodiscard "$folder/image"
# Without barriers, an fsync does not wait for the machine's disk.
mount -o loop,nobarrier,noinit_itable,discard "$folder/image" "$disk" || echo "sandbox: no loop device, so the tests see the disk of this machine" >&2
chmod 1777 "$disk"
sed -E "s/^(MemTotal:) +[0-9]+/\1 $MEMORY_KIB/" /proc/meminfo >"$folder/meminfo"
mount --bind "$folder/meminfo" /proc/meminfo
rm "$folder/image"

# The command gets these signals too, and this script cleans up after it.
trap : INT TERM
code=0
TMPDIR=$disk "$@" || code=$?
if mountpoint -q "$disk"; then
  [ $code != 1 ] || cp -a --sparse=always --one-file-system "$disk" "$folder/kept" || true
  umount --lazy "$disk"
  rmdir "$disk"
  [ ! -d "$folder/kept" ] || mv "$folder/kept" "$disk"
fi
[ $code = 1 ] || rm -rf --one-file-system "$folder"
exit $code
