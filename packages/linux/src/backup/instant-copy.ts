// Copies directories as they are at one instant: first while their writers run, and then only what has changed while
// they are paused. `survey.ts` explains how a change is recognized.
import { PassThrough } from "node:stream";

import { quoted } from "../shell-words.js";
import { runChild } from "./child-program.js";
import { confined } from "./confinement.js";
import { BUSY_SECONDS, hasReliableTimes, type Tree } from "./survey.js";

/** After a longer first pass, a second one keeps the pause short. */
const SECOND_PASS_SECONDS = 10;

/**
 * `scan` writes four sorted lists: the directories, and for all other files their identity, their shape, and those that
 * are busy. A copy gets its modification time last, so one that is incomplete differs in its shape.
 */
const script = (pruned: string, trustsTimes: boolean): string => String.raw`
set -eo pipefail
scan() {
  (cd "$1" && find . -mindepth 1 ${pruned} -type s -o -type d -fprint0 /tmp/$2.directories -o \
    -fprintf /tmp/$2.identities '%i:%C@ %p\0' -fprintf /tmp/$2.shapes '%y:%s:%T@ %p\0' \
    -newerct "@$since" -fprint0 /tmp/$2.busy)
  for list in /tmp/$2.*; do sort -z -S 32M -o $list $list; done
}
only_in() { comm -z -23 /tmp/$1.$3 /tmp/$2.$3; }
paths() { cut -z -d ' ' -f 2-; }
compare() {
  scan /from now
  { only_in copy now directories; only_in copy now shapes | paths; } | (cd /to && xargs -0r rm -rf)
  only_in now copy directories | (cd /to && xargs -0r mkdir -p)
  { only_in now copy shapes; only_in now before identities; } | paths | sort -zu -S 32M >/tmp/changed
  cp /tmp/now.identities /tmp/before.identities
}
copy() { xargs -0r cp -a --parents --remove-destination --reflink=auto -t /to; }
archive() { tar -f /tmp/directories.tar --format=posix --numeric-owner --xattrs --xattrs-include='*' "$@"; }
live_pass() {
  since=${trustsTimes ? `$(date -u -d '${BUSY_SECONDS} seconds ago' +%s.%N)` : "0"}
  sync --file-system /from/*
  scan /to copy
  { compare; comm -z -23 /tmp/changed /tmp/now.busy | copy; } 2>/dev/null || true
}
cd /from
: >/tmp/before.identities
live_pass
[ $SECONDS -lt ${SECOND_PASS_SECONDS} ] || live_pass
scan /to copy
echo ready
read -r _
compare
sort -zu -S 32M /tmp/changed /tmp/now.busy | copy
archive -c --no-recursion --null -T /tmp/now.directories
scan /from after
if [ "$(only_in after now identities | wc -c) $(only_in now after identities | wc -c)" != "0 0" ]; then
  echo "files have changed during the pause, so a process outside the tasks writes to them" >&2
  exit 1
fi
echo copied
archive -xp -C /to`;

export interface InstantCopy {
  readonly trees: readonly Tree[];
  /** An empty directory. The copies are its subdirectories `0`, `1` and so on. */
  readonly target: string;
  /** See `Confinement`. */
  readonly root: string;
  /** Calls `work` while the writers are paused. */
  readonly whilePaused: (work: () => Promise<void>) => Promise<void>;
  readonly signal: AbortSignal;
}

export async function copyAtOneInstant({ trees, target, root, whilePaused, signal }: InstantCopy): Promise<void> {
  const read = Object.fromEntries(trees.map(({ directory }, at) => [`/from/${at}`, directory]));
  const pruned = trees.map(({ without }, at) =>
    without === undefined ? "" : `-path ${quoted(`./${at}${without}/*`)} -prune -o`,
  );
  const trustsTimes = (await Promise.all(trees.map(({ directory }) => hasReliableTimes(directory)))).every(Boolean);
  const shell = ["bash", "-c", script(pruned.join(" "), trustsTimes)];
  const [input, over] = [new PassThrough(), new AbortController()];
  let onLine = (): void => undefined;
  // The PID namespace ends all programs of the script with it.
  const running = runChild(
    ["unshare", "--pid", "--kill-child", ...confined({ root, read, write: { "/to": target } }), ...shell],
    {
      input,
      signal: AbortSignal.any([signal, over.signal]),
      stopSignal: "SIGKILL",
      onLine: () => onLine(),
    },
  );
  const nextLine = (): Promise<unknown> => Promise.race([running, new Promise<void>((resolve) => (onLine = resolve))]);
  try {
    await nextLine();
    await whilePaused(async () => {
      input.end("\n");
      await nextLine();
    });
    await running;
  } finally {
    over.abort();
    input.destroy();
    await running.catch(() => undefined);
  }
}
