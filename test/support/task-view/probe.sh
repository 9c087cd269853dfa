# Prints what a task sees, as lines of NAME=VALUE. BusyBox's shell runs it under every driver.
exec >>"$NOMAD_ALLOC_DIR/data/view"
say() { echo "$1=$(cat 2>&1 | busybox tr '\n\t' '; ' | busybox sed 's/;$//; s/  */ /g')"; }
entries() { busybox grep -v -E '^(#|$)' "$1" 2>&1; }
can() { if ("$@") >/dev/null 2>&1; then echo yes; else echo no; fi; }
append() { : >>"$1"; }
owner() { busybox stat -L -c '%u:%g %a' "$1" 2>/dev/null || echo missing; }

busybox hostname | say name.hostname
entries /etc/hostname | say name./etc/hostname
entries /etc/hosts | busybox awk '{ for (i = 2; i <= NF; i++) at[$i] = at[$i] (at[$i] ? " " : "") $1 }
  END { for (name in at) print "hosts." name "=" at[name] }'
entries /etc/resolv.conf | busybox sort | say name./etc/resolv.conf
for file in hosts resolv.conf; do can busybox test -w /etc/$file | say "name./etc/$file is writable"; done
busybox ip -o link | busybox awk -F'[:@ ]+' '$2 ~ /^(lo|eth0)$/ { print $2, ($0 ~ /[<,]UP/ ? "up" : "down") }' |
  say network.interfaces
busybox ip -4 route | busybox awk '$1 == "default" { print $3 }' | say network.gateway

busybox tr '\0' '\n' </proc/$$/environ | busybox sed 's/^/env./'

busybox id -u | say user.uid
busybox id -g | say user.gid
busybox id -G | say user.groups
umask | say user.umask
busybox pwd | say user.directory
busybox awk '/^(Cap(Eff|Bnd|Amb)|NoNewPrivs|Seccomp|Cpus_allowed_list):/ { sub(":", "", $1); print "user." $1 "=" $2 }' /proc/$$/status
can busybox test $$ = 1 | say "user.is PID 1"
busybox cat /proc/$$/oom_score_adj | say limit.oom_score_adj
busybox sed -n -E 's/^Max (([a-z]+ )*[a-z]+)  +([^ ]+) +([^ ]+).*/limit.\1=\3 \4/p' /proc/$$/limits

for name in ALLOC_DIR ALLOC_DIR/data ALLOC_DIR/logs ALLOC_DIR/tmp TASK_DIR SECRETS_DIR; do
  eval "directory=\$NOMAD_$name"
  owner "$directory" | say "directory.$name"
  can append "$directory/.probe" | say "directory.$name is writable"
done
busybox stat -f -c %T "$NOMAD_SECRETS_DIR" | say "directory.SECRETS_DIR file system"
can busybox mktemp -u | say "directory.mktemp works"
(cd "$NOMAD_TASK_DIR/.." && busybox find local secrets tmp alloc/tmp placed-* "$NOMAD_ALLOC_DIR/" -type f -name 'placed-*' 2>/dev/null) |
  while read -r file; do echo "file.${file##*/}=${file%/*} $(cd "$NOMAD_TASK_DIR/.." && owner "$file")"; done

# A task without a file system of its own sees the machine's mounts, which change all the time.
if [ "$NOMAD_TASK_DIR" = /local ]; then
  busybox awk '{ split($6, options, ","); print "mount." $5 "=" options[1] }' /proc/$$/mountinfo
  for device in /dev/*; do echo "${device#/dev/}"; done | busybox grep -x -E 'null|zero|full|u?random|tty|ptmx|pts|shm|fd|std(in|out|err)' | say mount.devices
  for file in memory/memory.limit_in_bytes memory/memory.memsw.limit_in_bytes memory/memory.swappiness cpu/cpu.shares \
    cpu/cpu.cfs_quota_us cpuset/cpuset.cpus pids/pids.max memory.max memory.swap.max cpu.weight cpu.max cpuset.cpus pids.max; do
    [ ! -e /sys/fs/cgroup/$file ] || say "cgroup.$file" </sys/fs/cgroup/$file
  done
fi
