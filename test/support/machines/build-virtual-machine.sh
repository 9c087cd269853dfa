#!/bin/sh
# build-virtual-machine.sh DIRECTORY LAYERS KERNEL SCRIPT: writes DIRECTORY/disk, an ext4 image of the colon-separated
# LAYERS with the modules of the unpacked KERNEL, with DIRECTORY/steppe.deb installed, and after SCRIPT has run in it.
# DIRECTORY/second is an empty ext4 image. Run it in its own mount namespace.
set -eu
cd "$1"
mkdir system changes work
mount -t overlay overlay -o "lowerdir=$2,upperdir=$PWD/changes,workdir=$PWD/work" system
mv steppe.deb system/srv
cp -a "$3/lib/modules" system/usr/lib
cp "$3"/boot/vmlinuz-* kernel
ln -sf ../bin/busybox system/usr/sbin/modprobe
echo virtual >system/etc/hostname
printf '127.0.0.1 localhost\n10.0.0.1 virtual\n' >system/etc/hosts
echo 'nameserver 10.0.0.1' >system/etc/resolv.conf

# It reads one script in Base64 from each line, and responds with a line that has the exit code and the output.
cat >system/srv/terminal <<'END'
stty raw -echo clocal
echo 0
while read -r line; do
  echo "$line" | base64 -d >/run/typed
  HOME=/root sh -e /run/typed </dev/null >/run/printed 2>&1
  echo "$? $(base64 -w0 /run/printed)"
done
END
cat >system/etc/systemd/system/terminal.service <<'END'
[Unit]
Before=steppe.service docker.service
[Service]
# In system.slice its commands would outweigh the containers.
Slice=-.slice
ExecStartPre=modprobe dummy numdummies=0
ExecStartPre=ip link add eth0 up type dummy
ExecStartPre=ip address add 10.0.0.1/24 dev eth0
ExecStartPre=ip route add default via 10.0.0.254
ExecStart=sh -c 'sh /srv/terminal <>/dev/ttyS1 >&0'
[Install]
WantedBy=multi-user.target
END

chroot system sh -ec '
  PATH=/usr/sbin:/usr/bin
  busybox depmod "$(ls /lib/modules)"
  dpkg --force-unsafe-io --force-depends --install /srv/steppe.deb
  rm -rf /srv/steppe.deb /var/lib/apt/lists
  systemctl enable terminal
  systemctl mask getty.target serial-getty@ttyS0.service timers.target'
mount --bind .. system/mnt
chroot system env -i PATH=/usr/sbin:/usr/bin sh -ec "$4"
umount system/mnt
/usr/sbin/mkfs.ext4 -q -N 65536 -J size=16 second 4G
/usr/sbin/mkfs.ext4 -q -d system disk 12G
umount system
rm -rf changes
