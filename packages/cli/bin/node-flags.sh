# The packages' launcher and program.mjs source this file, because these settings cannot change once Node runs.
# Only shell built-ins are used, for a fast start.

# Sets $steppe_flags to the flags of Node that fit this machine, without those that NODE_OPTIONS has.
# $1 is the root of /proc and /sys: empty, except in tests. Every variable has a prefix, since none may change the
# agent's environment.
steppe_choose_flags() {
  steppe_flags=
  steppe_size_heap "$1"
  steppe_size_thread_pool "$1"
}

# By default V8 marks the heap on four threads, however few processors there are, and the event loop waits for its turn.
# With the size 0, Node starts one thread less than it has processors.
steppe_size_thread_pool() {
  case ${NODE_OPTIONS:-} in *--v8[-_]pool[-_]size*) return ;; esac
  [ -d "$1/sys/devices/system/cpu/cpu0" ] && [ ! -d "$1/sys/devices/system/cpu/cpu4" ] || return 0
  steppe_flags="${steppe_flags:+$steppe_flags }--v8-pool-size=0"
}

# Node's own default is at most 4 GiB, however large the machine is.
steppe_size_heap() {
  case ${NODE_OPTIONS:-} in *--max[-_]old[-_]space[-_]size*) return ;; esac
  [ -r "$1/proc/meminfo" ] && [ -r "$1/proc/self/cgroup" ] || return 0
  read -r steppe_name steppe_kib steppe_unit <"$1/proc/meminfo"
  [ "$steppe_name" = MemTotal: ] || return 0
  steppe_mib=$((steppe_kib / 1024))
  while IFS=: read -r steppe_id steppe_name steppe_path; do
    case ,$steppe_name, in
      ,,) steppe_apply_cgroup "$1/sys/fs/cgroup" "$steppe_path" memory.max ;;
      *,memory,*) steppe_apply_cgroup "$1/sys/fs/cgroup/memory" "$steppe_path" memory.limit_in_bytes ;;
    esac
  done <"$1/proc/self/cgroup"
  # The rest is for buffers, LevelDB and the kernel. A small machine gives half, as Node would.
  steppe_mib=$((steppe_mib > 1024 ? steppe_mib * 3 / 4 - 256 : steppe_mib / 2))
  steppe_flags=--max-old-space-size=$steppe_mib
}

# Lowers $steppe_mib to the limit in file $3 of the cgroup $2, and of each of its ancestors, below the mount point $1.
steppe_apply_cgroup() {
  steppe_path=${2%/}
  while :; do
    if [ -r "$1$steppe_path/$3" ] && read -r steppe_bytes <"$1$steppe_path/$3"; then
      case $steppe_bytes in
        "" | *[!0-9]*) ;;
        *) steppe_mib=$((steppe_bytes / 1048576 < steppe_mib ? steppe_bytes / 1048576 : steppe_mib)) ;;
      esac
    fi
    case $steppe_path in */*) steppe_path=${steppe_path%/*} ;; *) return ;; esac
  done
}
