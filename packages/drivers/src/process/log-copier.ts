import * as path from "node:path";

import { quoted } from "@steppe/linux";

import { type LogRotation, parseLogName } from "../contract/task-logs.js";

/**
 * The shell function `copy_log NAME INDEX SIZE SCRATCH` copies its stdin, a task's pipe, to its stdout, the log file
 * NAME.INDEX of SIZE bytes. It continues in the next file before one has `$max_bytes`, and keeps `$max_files`.
 * Descriptor 5 is their directory. It runs beside the supervisor, so logs are written and rotated without an agent.
 *
 * - `dd` is the only standard program that writes each read at once, accepts any bytes, and stops without reading
 *   ahead. It counts reads and not bytes, so its block size shrinks with the room that is left in the file.
 * - In the last 32 KiB, one read goes to SCRATCH, and is divided at its first newline: files end with whole lines.
 * - The task can write to the directory. A new file therefore gets a name that the task cannot guess, is created
 *   exclusively (`set -C`), and is then renamed, which replaces a symlink without following it.
 * - A full disk loses output, but does not block the task. If the shell cannot fork, `cat` continues without rotation.
 */
const COPY_LOG = `copy_log() {
  trap '' HUP TERM; trap 'exec cat' EXIT; set -C; umask 022
  cd /proc/self/fd/5 || exit; exec 3>&1 4>&- 5>&-
  name=./$1 index=$2 size=$3 scratch=$4
  while :; do
    room=$((max_bytes - size)); block=$((room / 1024 - 16))
    if [ $block -ge 16 ]; then
      if report=$(exec dd bs=$((block > 65536 ? 65536 : block)) count=1024 2>&1 >&3); then
        report=\${report%% records in*}
        [ $((\${report##*[!0-9+]})) = 1024 ] || break
      elif [ $? = 127 ]; then exit; fi
      read -r _ size </proc/self/fdinfo/3; continue
    fi
    if [ $room -gt 0 ] && dd bs=$room count=1 >|"$scratch"; then
      [ -s "$scratch" ] || break
      head -n 1 "$scratch"
      read -r _ <"$scratch" || { read -r _ size </proc/self/fdinfo/3; continue; }
    fi
    read -r new </proc/sys/kernel/random/uuid
    if command exec 4>".$new" && mv -fT ".$new" "$name.$((index + 1))"; then
      exec >>/proc/self/fd/4 3>&1 4>&-; index=$((index + 1))
      for old in "$name".*; do
        case \${old#"$name".} in *[!0-9]*) ;; *) [ "\${old##*.}" -le $((index - max_files)) ] && rm -f "$old";; esac
      done
    else rm -f ".$new"; fi
    tail -n +2 "$scratch"; true >|"$scratch"
    read -r _ size </proc/self/fdinfo/3; [ $size -lt $max_bytes ] || size=0
  done
  trap - EXIT
}`;

/** A log file that the agent has opened for the supervisor. */
export interface OpenLog {
  readonly file: string;
  readonly size: number;
}

/**
 * The supervisor's lines that create the pipes `stdout` and `stderr` in its directory, and start a copier for each. The
 * files are its descriptors 3 and 4. The copiers' PIDs are left in `$copiers`.
 *
 * Any user may open the pipes, because `echo >/dev/stderr` does so with the task's rights. The directory is private, so
 * only a process that has a pipe already can reach it.
 */
export function startCopiers(stdout: OpenLog, stderr: OpenLog, rotation: LogRotation | undefined): string {
  const start = ({ file, size }: OpenLog, pipe: string, descriptor: number): string => {
    const { name, index } = parseLogName(path.basename(file));
    const copy = `copy_log ${quoted(name)} ${index} ${size} "$0/${pipe}.scratch" <"$0/${pipe}" >&${descriptor}`;
    return `${copy} & copiers="$copiers $!"`;
  };
  return [
    `max_bytes=${rotation?.maxBytes ?? Number.MAX_SAFE_INTEGER} max_files=${rotation?.maxFiles ?? 1}`,
    COPY_LOG,
    'mkfifo -m 666 "$0/stdout" "$0/stderr" 2>&4 || exit',
    start(stdout, "stdout", 3),
    start(stderr, "stderr", 4),
    "exec 3>&- 4>&- 5>&-",
  ].join("\n");
}
