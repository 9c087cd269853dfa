import { execFile } from "node:child_process";

import { quoted } from "@steppe/linux";

/** What a program starts with, in place of what it would inherit from the agent. */
export interface LaunchSettings {
  readonly env: Readonly<Record<string, string>>;
  /** The cgroups to join, as in `Cgroup.joinFiles`. Unless they are `required`, the program can start without them. */
  readonly join?: { readonly files: readonly string[]; readonly required: boolean } | undefined;
  /** The program's `oom_score_adj`. 0 by default. */
  readonly oomScore?: number | undefined;
}

export interface Launch {
  /** A shell script that applies the settings to its own process, and then execs its arguments. */
  readonly script: string;
  /** The environment for every process up to that script. */
  readonly env: Record<string, string>;
}

/** Valid shell variable names. Shells drop other variables, such as `discovery.type`, from the environment. */
const SHELL_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;
/** Variables that a shell refuses to assign, or changes by itself. */
const SHELL_OWNED = /^(BASH.*|SHELLOPTS|E?UID|PPID|GROUPS|OPTIND|RANDOM|SECONDS|LINENO|SHLVL|_|steppe_.*)$/;
/** Variables that make the C library of any program load code, or write files (ld.so(8), "Secure-execution mode"). */
const LOADER_VARIABLE = /^(LD_.*|GCONV_PATH|GETCONF_DIR|LOCPATH|NLSPATH|MALLOC_TRACE)$/;

/**
 * The soft limits that a login shell has, and 65,536 open files as under Nomad's service file. A limit stays as it is
 * if the kernel refuses the change. Locked memory and the hard limit of open files remain the operator's choice.
 */
const RESET_LIMITS = `umask 022
for steppe_limit in t f d v; do
  ulimit -$steppe_limit unlimited || ulimit -S -$steppe_limit "$(ulimit -H -$steppe_limit)"
done
ulimit -S -s 8192; ulimit -S -c 0; ulimit -S -n 65536 || ulimit -n 65536`;

/** Unpacks `steppe_export_N` and `steppe_pass_N`, each of which holds NAME=VALUE. Only the latter become arguments. */
const RESTORE_ENVIRONMENT = `steppe_next() {
  eval "steppe_entry=\\\${steppe_$1_$steppe_count-}"; unset "steppe_$1_$steppe_count"
  steppe_count=$((steppe_count + 1)); [ -n "$steppe_entry" ]
}
unset PATH SHLVL OLDPWD _
steppe_count=0; while steppe_next pass; do set -- "$steppe_entry" "$@"; done
[ $steppe_count = 1 ] || set -- /usr/bin/env -- "$@"
steppe_count=0; while steppe_next export; do export "$steppe_entry"; done`;

/** The lines of a shell script that move its own process into cgroups. */
export function joinLines({ files, required }: NonNullable<LaunchSettings["join"]>): string[] {
  const lines = files.map((file) => `echo 0 >${quoted(file)}`);
  return lines.map((line) => (required ? `${line} || exit 126` : `{ ${line}; } 2>/dev/null`));
}

/**
 * Prepares the last step before a program of a job. The job's variables travel under other names until then, because
 * the earlier steps run with the agent's privileges, and must not obey them. Arguments would be world-readable.
 */
export function prepareLaunch({ env, join, oomScore = 0 }: LaunchSettings): Launch {
  const packed: Record<string, string> = { PATH: "/usr/bin:/bin:/usr/sbin:/sbin" };
  const counts = { export: 0, pass: 0 };
  for (const [name, value] of Object.entries(env)) {
    // The shell sets PWD to the real working directory.
    if (name === "PWD") continue;
    const kind = SHELL_NAME.test(name) && !SHELL_OWNED.test(name) ? "export" : "pass";
    packed[`steppe_${kind}_${counts[kind]++}`] = `${name}=${value}`;
  }
  const lines = [
    ...(join ? joinLines(join) : []),
    `{ echo ${oomScore} >/proc/self/oom_score_adj\n${RESET_LIMITS}; } 2>/dev/null`,
    RESTORE_ENVIRONMENT,
    'exec "$@"',
  ];
  return { script: lines.join("\n"), env: packed };
}

/**
 * Separates the variables of the dynamic loader, as NAME=VALUE. The caller sets them with `env` after it has dropped
 * its privileges: with LD_PRELOAD, a job could otherwise run its code inside `chroot` or `setpriv`, as root.
 */
export function splitLoaderVariables(all: Readonly<Record<string, string>>): {
  env: Record<string, string>;
  loader: string[];
} {
  const entries = Object.entries(all);
  return {
    env: Object.fromEntries(entries.filter(([name]) => !LOADER_VARIABLE.test(name))),
    loader: entries.filter(([name]) => LOADER_VARIABLE.test(name)).map(([name, value]) => `${name}=${value}`),
  };
}

/**
 * A command prefix that closes all descriptors from `first` on. LevelDB opens its files without close-on-exec, so a
 * task could otherwise write to the Raft log. Node cannot close them for a child, and dash cannot name one above 9.
 */
export async function closeDescriptors(first: number): Promise<string[]> {
  const shell = await (closingShell ??= findClosingShell());
  const script = `for n in /proc/self/fd/*; do n=\${n##*/}; [ $n -lt ${first} ] || eval "exec $n>&-"; done; exec "$@"`;
  return shell ? [...shell, "-c", script, "steppe-close"] : [];
}

/** Whether this machine has a shell for `closeDescriptors`. */
export const canCloseDescriptors = async (): Promise<boolean> => (await closeDescriptors(3)).length > 0;

let closingShell: Promise<readonly string[] | undefined> | undefined;

async function findClosingShell(): Promise<readonly string[] | undefined> {
  // Without --norc, bash reads ~/.bashrc if its stdin is a socket, as Node's pipes are.
  for (const [program = "", ...options] of [["/bin/bash", "--norc"], ["/bin/sh"]]) {
    const works = await new Promise<boolean>((resolve) => {
      execFile(program, [...options, "-c", "exec 99>&-"], { env: {} }, (error) => resolve(error === null));
    });
    if (works) return [program, ...options];
  }
  return undefined;
}
