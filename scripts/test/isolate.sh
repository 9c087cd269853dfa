#!/bin/sh
# isolate.sh DIRECTORY COMMAND...: as root, runs the command with a network, mounts, processes and cgroups of its own,
# and outside of the cluster tier with a Podman service that has its own storage. All of that ends with the command.
# The changes to /etc go into DIRECTORY, and the processor time of all processes into DIRECTORY/cpu-microseconds.
set -eu
PATH=$PATH:/usr/sbin:/sbin
work=$1
shift

# The script runs three times: on the machine, as the first process of the namespaces, and again with the new network.
if [ $$ != 1 ]; then
  . "$(dirname "$0")/../../test/support/cgroups.sh"
  trap remove_groups EXIT
  # Without a trap the shell would exit before the namespaces do, and could not remove the cgroups.
  trap : INT TERM HUP
  create_groups "steppe-test-${work##*-}"
  status=0
  (
    enter_groups
    exec unshare --mount --pid --uts --ipc --cgroup --mount-proc --kill-child "$0" "$work" "$@"
  ) || status=$?
  for group in $groups; do
    sed -n 's/^usage_usec //p' "$group/cpu.stat" 2>/dev/null || true
  done >"$work/cpu-microseconds"
  exit $status
fi

isolate_files() {
  resolver=$(cat /etc/resolv.conf 2>/dev/null || true)
  mkdir "$work/changes" "$work/overlay"
  mount -t overlay overlay -o "lowerdir=/etc,upperdir=$work/changes,workdir=$work/overlay" /etc
  mount -t tmpfs -o mode=755 tmpfs /run
  mkdir -m 1777 /run/lock
  mount -t tmpfs tmpfs /dev/shm
  [ ! -d /var/lib/cni ] || mount -t tmpfs tmpfs /var/lib/cni
  # The file may be a link into /run.
  rm -f /etc/resolv.conf
  echo "$resolver" >/etc/resolv.conf
}

# /sys shows the interfaces and the cgroups of the namespaces in which it is mounted.
remount_sys() {
  hierarchies=$(awk '$3 ~ /^cgroup2?$/ && $2 ~ /^\/sys\/fs\/cgroup/ { print $2, $3, $4 }' /proc/self/mounts)
  umount --recursive --lazy /sys
  mount -t sysfs sysfs /sys
  case $hierarchies in "/sys/fs/cgroup "*) ;; *) mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup ;; esac
  echo "$hierarchies" | while read -r path type options; do
    mkdir -p "$path"
    mount -t "$type" -o "$options" "$type" "$path"
  done
  [ -f /sys/fs/cgroup/cgroup.controllers ] || return 0
  # Version 2 enables controllers only below a cgroup that has no processes.
  mkdir /sys/fs/cgroup/tests
  for pid in $(cat /sys/fs/cgroup/cgroup.procs); do echo "$pid" >/sys/fs/cgroup/tests/cgroup.procs || true; done 2>/dev/null
}

# A card with a default route, as a machine has. Nothing is connected to it.
add_network() {
  ip -batch - <<COMMANDS
link set lo up
link add eth0 type veth peer name unconnected
link set unconnected addrgenmode none up
link set eth0 up
address add 192.0.2.2/24 dev eth0
route add default via 192.0.2.1
COMMANDS
  [ ! -d /proc/sys/net/ipv6 ] || ip -force -batch - <<COMMANDS || true
address add fd00::2/64 dev eth0 nodad
route add default via fd00::1
COMMANDS
  # A lookup fails at once instead of after its timeout.
  for server in $(awk '$1 == "nameserver" && $2 !~ /^(127\.|::1$)/ { print $2 }' /etc/resolv.conf); do
    ip route add unreachable "$server" 2>/dev/null || true
  done
}

# Podman can use the machine's images, but not change them.
start_podman() {
  mkdir -p "$work/images" "$work/containers" /etc/containers /var/lib/containers/storage
  stores=
  if [ -d /var/lib/containers/storage/overlay-images ]; then
    mount --bind /var/lib/containers/storage "$work/images"
    stores="\"$work/images\""
  fi
  mount --bind "$work/containers" /var/lib/containers
  cat >/etc/containers/storage.conf <<CONFIGURATION
[storage]
driver = "overlay"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
[storage.options]
additionalimagestores = [$stores]
CONFIGURATION
  export DOCKER_HOST=unix:///run/tests-podman.sock
  podman system service --time=0 "$DOCKER_HOST" >/dev/null 2>&1 &
  while [ ! -S /run/tests-podman.sock ] && kill -0 $! 2>/dev/null; do sleep 0.05; done
}

if [ ! -e "$work/changes" ]; then
  isolate_files
  # Downloads enter the machine's network through this file: see test/support/downloads.ts.
  export STEPPE_HOST_NETWORK=/run/host-network
  touch $STEPPE_HOST_NETWORK
  mount --bind /proc/self/ns/net $STEPPE_HOST_NETWORK
  exec unshare --net "$0" "$work" "$@"
fi

remount_sys
add_network
if [ "${STEPPE_TEST_TIER:-}" != cluster ] && command -v podman >/dev/null; then start_podman; fi
# systemd does this on a machine. Containers need it to see later mounts of their volumes.
mount --make-rshared /
# The command is not the first process, because that one has to collect orphans.
"$@"
