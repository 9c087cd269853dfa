#!/bin/sh
# power.sh CGROUP ARGUMENTS...: runs boot-debian.sh with the arguments, in namespaces of its own, and in a cgroup named
# CGROUP in each hierarchy. When file descriptor 3 is closed, it kills the machine and removes the cgroups. So a test
# that is killed leaves no machine behind.
set -eu
name=$1
shift

. "$(dirname "$0")/../cgroups.sh"
trap remove_groups EXIT
create_groups "$name"

# A shell gives /dev/null as input to what it starts in the background.
exec 4<&0
(
  enter_groups
  exec unshare --mount --pid --uts --ipc --net --cgroup --kill-child "$(dirname "$0")/boot-debian.sh" "$@" <&4 3<&- 4<&-
) &
machine=$!
exec >/dev/null
cat <&3
# The kernel kills all processes of a PID namespace with its first one, also those that are frozen.
kill -KILL $(cat "/proc/$machine/task/$machine/children" 2>/dev/null) 2>/dev/null || true
for group in $groups; do [ ! -f "$group/cgroup.freeze" ] || echo 0 >"$group/cgroup.freeze"; done
wait
