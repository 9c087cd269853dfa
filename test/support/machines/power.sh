#!/bin/sh
# power.sh CGROUP ARGUMENTS...: runs boot-debian.sh with the arguments, in namespaces of its own, and in a cgroup named
# CGROUP in each hierarchy. When file descriptor 3 is closed, it kills the machine and removes the cgroups. So a test
# that is killed leaves no machine behind.
set -eu
name=$1
shift

groups=
for hierarchy in $(awk '$3 ~ /^cgroup2?$/ && $2 ~ /^\/sys\/fs\/cgroup/ { print $2 }' /proc/self/mounts); do
  # In version 1 the machine stays within the limits of this process. Version 2 enables no controllers below a cgroup
  # that has processes, so there it is a child of the root.
  parent=$hierarchy$(awk -F: -v list="${hierarchy##*/}" '$2 == list { print $3 }' /proc/self/cgroup)
  [ -d "$parent" ] || parent=$hierarchy
  groups="$groups $parent/$name"
done

remove_groups() {
  for group in $groups; do
    # The kernel releases a cgroup a moment after its last process has exited.
    for _ in $(seq 100); do
      [ -d "$group" ] || break
      find "$group" -depth -type d -delete 2>/dev/null || sleep 0.1
    done
  done
}
trap remove_groups EXIT

for group in $groups; do
  mkdir "$group"
  # A cpuset of version 1 starts without processors and memory.
  if [ -f "$group/cpuset.mem_exclusive" ]; then
    for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done
  fi
done

# A shell gives /dev/null as input to what it starts in the background.
exec 4<&0
(
  for group in $groups; do echo 0 >"$group/cgroup.procs"; done
  exec unshare --mount --pid --uts --ipc --net --cgroup --kill-child "$(dirname "$0")/boot-debian.sh" "$@" <&4 3<&- 4<&-
) &
machine=$!
exec >/dev/null
cat <&3
# The kernel kills all processes of a PID namespace with its first one, also those that are frozen.
kill -KILL $(cat "/proc/$machine/task/$machine/children" 2>/dev/null) 2>/dev/null || true
for group in $groups; do [ ! -f "$group/cgroup.freeze" ] || echo 0 >"$group/cgroup.freeze"; done
wait
