#!/bin/sh
# build-debian.sh CACHE LAYER: builds CACHE/LAYER unless it exists. It is one layer of the machines' file system.
#   debian   an empty Debian with systemd
#   docker   what Docker, the CNI plugins and a few tools add to that
set -eu
cache=$1
layer=$cache/$2
mkdir -p "$cache"
# Test files run at the same time. One builds the layer, and the others wait for it.
exec 9>"$layer.lock"
flock 9
[ ! -d "$layer" ] || exit 0
work=$layer.unfinished
rm -rf --one-file-system "$work"
mkdir -p "$work/layer"

if [ "$2" = debian ]; then
  unshare --mount debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,curl bookworm "$work/layer"
  rm "$work"/layer/var/cache/apt/archives/*.deb
else
  mkdir "$work/root" "$work/overlay"
  unshare --mount sh -es "$cache/debian" "$work" <<'END'
root=$2/root
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/layer,workdir=$2/overlay" "$root"
mount -t proc proc "$root/proc"
chroot "$root" sh -ec '
  apt-get update
  DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
    docker.io containernetworking-plugins iptables iproute2 busybox-static libatomic1 procps jq
  apt-get clean
  mkdir -p /srv/busybox/bin /srv/busybox/tmp
  cp /bin/busybox /srv/busybox/bin
  chroot /srv/busybox /bin/busybox --install -s /bin
  chmod 1777 /srv/busybox/tmp
  tar -C /srv/busybox -cf /srv/busybox.tar .
  rm -r /srv/busybox' </dev/null
END
fi
mv "$work/layer" "$layer"
rm -rf --one-file-system "$work"
