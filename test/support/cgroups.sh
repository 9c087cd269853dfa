# Shell functions that keep processes in a cgroup of their own in each hierarchy, and remove these cgroups afterwards.

# create_groups NAME: sets $groups to the directories of the new cgroups.
create_groups() {
  groups=
  for hierarchy in $(awk '$3 ~ /^cgroup2?$/ && $2 ~ /^\/sys\/fs\/cgroup/ { print $2 }' /proc/self/mounts); do
    # In version 1 the group stays within the limits of this process. Version 2 enables no controllers below a cgroup
    # that has processes, so there it is a child of the root.
    parent=$hierarchy$(awk -F: -v list="${hierarchy##*/}" '$2 == list { print $3 }' /proc/self/cgroup)
    [ -d "$parent" ] || parent=$hierarchy
    group=$parent/$1
    mkdir "$group"
    groups="$groups $group"
    # A cpuset of version 1 starts without processors and memory.
    if [ -f "$group/cpuset.mem_exclusive" ]; then
      for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done
    fi
  done
}

# Moves the calling shell into the groups.
enter_groups() {
  for group in $groups; do echo 0 >"$group/cgroup.procs"; done
}

remove_groups() {
  for group in ${groups:-}; do
    # The kernel releases a cgroup a moment after its last process has exited.
    for _ in $(seq 100); do
      [ -d "$group" ] || break
      find "$group" -depth -type d -delete 2>/dev/null || sleep 0.1
    done
  done
}
