import { CONNECTION_FLAGS } from "../command.js";
import { errors } from "../errors.js";
import type { CommandOutline, Invocation } from "../invocation.js";

/**
 * The scripts contain no command names. They call `steppe completion words`, so they work with every version and can
 * complete IDs.
 */
const SHELLS: Readonly<Record<string, string>> = {
  bash: `_steppe() {
  local current="\${COMP_WORDS[COMP_CWORD]}" answer IFS=$'\\n'
  answer=$(eval "\${COMP_WORDS[0]} completion words$(printf ' %q' "\${COMP_WORDS[@]:1:COMP_CWORD}")" 2>/dev/null | cut -f 1)
  COMPREPLY=($(compgen -W "$answer" -- "$current"))
}
complete -o default -F _steppe steppe nomad
`,
  zsh: `#compdef steppe nomad
_steppe() {
  local -a choices
  local line tab=$'\\t'
  for line in "\${(@f)$(eval "\${words[1]} completion words \${(j: :)\${(@q)words[2,CURRENT]}}" 2>/dev/null)}"; do
    [[ -n $line ]] && choices+=("\${\${line%%$tab*}//:/\\\\:}:\${line#*$tab}")
  done
  if (( $#choices )); then _describe steppe choices; else _files; fi
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
compdef _steppe steppe nomad
`,
  fish: `function __steppe_choices
  set -l words (commandline -opc)
  set -l current (commandline -ct)
  set -l choices (eval $words[1] completion words (string escape -- $words[2..-1] "$current") 2>/dev/null)
  if set -q choices[1]
    printf '%s\\n' $choices
  else
    __fish_complete_path "$current"
  end
end
complete -c steppe -f -a '(__steppe_choices)'
complete -c nomad -f -a '(__steppe_choices)'
`,
};

/** The search context for each kind of argument. */
const CONTEXTS: Readonly<Record<string, string>> = {
  JOB: "jobs",
  NODE: "nodes",
  ALLOC: "allocs",
  EVAL: "evals",
  DEPLOYMENT: "deployment",
  VOLUME: "volumes",
  PLUGIN: "plugins",
  PATH: "vars",
};
const SEARCH_TIMEOUT_MS = 2000;

/** `completion SHELL` prints a script. The script calls `completion words WORD...`, with the word being typed last. */
export async function printCompletion(invocation: Invocation): Promise<number> {
  const [shell = "", ...words] = invocation.args;
  if (shell === "words") {
    for (const [choice, meaning] of await choices(invocation, words)) invocation.out.line(`${choice}\t${meaning}`);
    return 0;
  }
  const script = SHELLS[shell];
  if (script === undefined || words.length > 0)
    throw errors.usage({ expected: "bash, zsh or fish", command: "steppe completion" });
  process.stdout.write(script);
  return 0;
}

/** The completions of the last word, each with a description. Empty if the word is a file name or free text. */
async function choices(invocation: Invocation, words: readonly string[]): Promise<[string, string][]> {
  const current = words.at(-1) ?? "";
  const before = words.slice(0, -1);
  const named = longestName(invocation.commands, before);
  if (named === undefined) return nextWords(invocation.commands, before.join(" "), current);
  const flags: CommandOutline["flags"] = { ...named.command.flags, ...CONNECTION_FLAGS };
  if (current.startsWith("-")) {
    const dashes = current.startsWith("--") ? "--" : "-";
    return matching(
      Object.entries(flags).map(([name, { help }]) => [dashes + name, help]),
      current,
    );
  }
  const last = before.at(-1) ?? "";
  const kind = last.startsWith("-") ? flags[last.replace(/^--?/, "")]?.kind : undefined;
  if (kind !== undefined && kind !== "switch") return [];
  const further = nextWords(invocation.commands, before.join(" "), current);
  return further.length > 0 ? further : identifiers(invocation, named.command, before.slice(named.count), current);
}

function longestName(commands: readonly CommandOutline[], words: readonly string[]) {
  for (let count = words.length; count > 0; count--) {
    const name = words.slice(0, count).join(" ");
    const command = commands.find((one) => one.name === name || one.aliases?.includes(name) === true);
    if (command !== undefined) return { command, count };
  }
  return undefined;
}

/** The next words of the command names that start with `prefix`. A group of commands is described as `group ...`. */
function nextWords(commands: readonly CommandOutline[], prefix: string, current: string): [string, string][] {
  const next = new Map<string, string>(prefix === "" ? [["agent", "runs an agent"]] : []);
  const start = prefix === "" ? "" : `${prefix} `;
  for (const { name, aliases = [], summary } of commands)
    for (const one of [name, ...aliases]) {
      if (!one.startsWith(start)) continue;
      const [word = "", ...rest] = one.slice(start.length).split(" ");
      if (rest.length === 0) next.set(word, summary);
      else if (!next.has(word)) next.set(word, `${start}${word} ...`);
    }
  return matching([...next], current);
}

const matching = (all: readonly [string, string][], current: string): [string, string][] =>
  all.filter(([choice]) => choice.startsWith(current)).sort(([a], [b]) => (a < b ? -1 : 1));

/** Completes IDs of objects in the cluster. Returns none if the request fails: completion never prints errors. */
async function identifiers(
  invocation: Invocation,
  command: CommandOutline,
  before: readonly string[],
  current: string,
): Promise<[string, string][]> {
  const takesJob = before.some((word) => /^--?job$/.test(word));
  const position = before.filter((word) => !word.startsWith("-")).length;
  const argument = command.arguments?.split(" ")[position]?.replace(/[[\].]/g, "") ?? "";
  const Context = CONTEXTS[takesJob && argument === "ALLOC" ? "JOB" : argument];
  if (Context === undefined) return [];
  try {
    const { Matches } = await invocation.api.request("search", {
      body: { Prefix: current, Context },
      timeoutMs: SEARCH_TIMEOUT_MS,
    });
    return matching(
      (Matches?.[Context] ?? []).map((id) => [id, Context]),
      current,
    );
  } catch {
    return [];
  }
}
