#!/bin/sh
# boot-debian.sh NAME DISK LAYERS [PATH...]: boots a Debian system with systemd, in the namespaces that power.sh makes.
# It sees the directories of the colon-separated list LAYERS, and keeps its changes in the directory DISK. It also sees
# each PATH of the host, read-only and under the same name. If DISK has a file data.ext4, Steppe and Docker keep their
# data in that file system.
#
# When the file system is ready, it prints its process ID on the host, and waits for a line of input before it starts
# systemd. The caller adds the network cards meanwhile.
set -eu
# Outside of namespaces of its own, this would change the host.
[ $$ = 1 ] || { echo "boot-debian.sh is for power.sh only" >&2; exit 1; }
name=$1
disk=$2
layers=$3
shift 3
root=$disk/system
read -r host_pid _ </proc/self/stat

hostname "$name"
ip link set lo up
# A new network namespace inherits this from the host. Docker sets FORWARD to DROP only if it finds forwarding off.
echo 0 >/proc/sys/net/ipv4/ip_forward

mount --make-rprivate /
mkdir -p "$root" "$disk/changes" "$disk/work" "$disk/docker"
mount -t overlay overlay -o "lowerdir=$layers,upperdir=$disk/changes,workdir=$disk/work" "$root"
echo "$name" >"$root/etc/hostname"
# Docker's storage driver does not work on top of another overlay.
if [ -x "$root/usr/sbin/dockerd" ]; then
  mkdir -p "$root/var/lib/docker"
  mount --bind "$disk/docker" "$root/var/lib/docker"
fi
if [ -f "$disk/data.ext4" ]; then
  mkdir -p "$disk/data"
  mount -o loop "$disk/data.ext4" "$disk/data"
  for program in docker steppe; do
    mkdir -p "$disk/data/$program" "$root/var/lib/$program"
    mount --bind "$disk/data/$program" "$root/var/lib/$program"
  done
fi

mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t proc proc "$root/proc"
# Kernel settings are the host's, except for those of the network namespace.
mount --bind "$root/proc/sys" "$root/proc/sys"
mount --bind "$root/proc/sys/net" "$root/proc/sys/net"
mount -o remount,bind,ro "$root/proc/sys"
cat /proc/sys/kernel/random/uuid >"$root/run/boot_id"
mount --bind -o ro "$root/run/boot_id" "$root/proc/sys/kernel/random/boot_id"

mount -t sysfs -o ro sysfs "$root/sys"
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
  mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
else
  # The same hierarchies as the host has: systemd cannot mount controllers together that the host keeps apart.
  mount -t tmpfs -o mode=755 tmpfs "$root/sys/fs/cgroup"
  for controllers in $(awk -F: '$2 != "" { print $2 }' /proc/self/cgroup); do
    hierarchy=$root/sys/fs/cgroup/${controllers#name=}
    mkdir "$hierarchy"
    mount -t cgroup -o "$controllers" cgroup "$hierarchy"
  done
fi

mount -t tmpfs -o mode=755 tmpfs "$root/dev"
for device in null zero full random urandom tty; do
  touch "$root/dev/$device"
  mount --bind "/dev/$device" "$root/dev/$device"
done
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
mount -t tmpfs tmpfs "$root/dev/shm"

for path; do
  mkdir -p "$(dirname "$root$path")"
  if [ -d "$path" ]; then mkdir -p "$root$path"; else touch "$root$path"; fi
  mount --bind -o ro "$path" "$root$path"
done

# With chroot, whatever enters the mount namespace, as Docker does, would find the host's files.
cd "$root"
pivot_root . mnt
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
hash -r
umount --lazy /mnt
# systemd does this itself, but not in a container.
mount --make-rshared /

echo "$host_pid"
read -r _
exec env -i container=steppe PATH="$PATH" /lib/systemd/systemd --log-target=null --show-status=0 </dev/null >/dev/null 2>&1
