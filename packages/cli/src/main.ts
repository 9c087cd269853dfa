import { SteppeError } from "@steppe/shared";

import { outlastClosedOutput } from "./closed-output.js";
import { type Command, CONNECTION_FLAGS } from "./command.js";
import { errors, errorLine } from "./errors.js";
import { parseFlags } from "./flags.js";
import { withComposeVerbFirst } from "./foreign-flags.js";
import { versionText } from "./version-text.js";

/** The longest name of a command has four words: `operator root keyring list`. */
const WORDS_MAX = 4;
/** The exit code that shells and Nomad use. Scripts rely on it to detect whether a command exists. */
const UNKNOWN_COMMAND = 127;

async function main(argv: readonly string[]): Promise<number> {
  const [first = "help", ...rest] = argv;
  switch (first.replace(/^-{1,2}/, "")) {
    case "agent":
      return agent(rest);
    case "compose": {
      const { PROJECT_FLAGS } = await import("./commands/compose.js");
      return dispatch(withComposeVerbFirst(argv, { ...CONNECTION_FLAGS, ...PROJECT_FLAGS }));
    }
    case "version":
    case "v":
      if (rest.length === 0) return print(versionText());
      break;
    case "help":
    case "h":
      if (rest.length === 0) return print((await import("./help.js")).overview());
      return main([...rest, "-help"]);
    case "autocomplete-install":
      return print('Completion: eval "$(steppe completion bash)", likewise for zsh; steppe completion fish | source\n');
  }
  return dispatch(argv);
}

async function agent(args: readonly string[]): Promise<number> {
  const { agentHelp, runAgent } = await import("./agent-command.js");
  if (args.some(isHelpFlag)) return print(agentHelp());
  // Exit at once: a failed agent leaves sockets and timers behind, which would keep the process alive.
  return process.exit(await runAgent(args));
}

const isHelpFlag = (word: string): boolean => /^--?h(elp)?$/.test(word);

async function dispatch(argv: readonly string[]): Promise<number> {
  const { byName } = await import("./table.js");
  const firstFlag = argv.findIndex((word) => word.startsWith("-"));
  const words = firstFlag === -1 ? argv : argv.slice(0, firstFlag);
  for (let count = Math.min(WORDS_MAX, words.length); count > 0; count--) {
    const command = byName.get(words.slice(0, count).join(" "));
    if (command === undefined) continue;
    try {
      return await call(command, argv.slice(count));
    } catch (error) {
      if (isUsageError(error) && (await isMistypedSubcommand(words, count))) break;
      throw error;
    }
  }
  return unknown(argv, words);
}

const isUsageError = (error: unknown): boolean =>
  error instanceof SteppeError && (error.code === "usage" || error.code === "unknownFlag");

/** `migrate` is both a command and a group, so `migrate swich` is first taken for a call of `migrate`. */
async function isMistypedSubcommand(words: readonly string[], count: number): Promise<boolean> {
  const { groupOf, hintFor } = await import("./suggestions.js");
  return words.length > count && groupOf(words).length === count && hintFor(words) !== undefined;
}

async function call(command: Command, argv: readonly string[]): Promise<number> {
  // After the first argument of `alloc exec`, all words belong to the remote command.
  const first = argv.findIndex((word) => !word.startsWith("-"));
  const own = command.rawArguments === true && first !== -1 ? argv.slice(0, first) : argv;
  if (own.some(isHelpFlag)) return print((await import("./help.js")).commandHelp(command));
  const { flags, args } = parseFlags(command, { ...CONNECTION_FLAGS, ...command.flags }, argv);
  checkArguments(command, args.length);
  const [{ Invocation }, { commands }, { checkIgnoredFlags }] = await Promise.all([
    import("./invocation.js"),
    import("./table.js"),
    import("./ignored-flags.js"),
  ]);
  const invocation = new Invocation(command, commands, args, flags);
  for (const warning of checkIgnoredFlags(command, flags, args.length)) invocation.note(warning);
  if (command.waits) outlastClosedOutput();
  const code = await command.run(invocation).catch(async (error: unknown) => {
    const { withNamespaceHint } = await import("./objects/other-namespaces.js");
    throw await withNamespaceHint(command, invocation, error);
  });
  await invocation.end();
  return code;
}

function checkArguments(command: Command, count: number): void {
  const words = command.arguments?.split(" ") ?? [];
  const least = words.filter((word) => !word.startsWith("[")).length;
  const most = words.some((word) => word.includes("...")) ? Infinity : words.length;
  if (count >= least && count <= most) return;
  if (count > most && command.surplusAdvice)
    throw errors.invalid({ reason: `too many arguments for \`steppe ${command.name}\`: ${command.surplusAdvice}` });
  throw errors.usage({ expected: command.arguments ?? "no arguments", command: `steppe ${command.name}` });
}

/** Handles words that name no command: prints the group's help, or suggests the closest command. */
async function unknown(argv: readonly string[], words: readonly string[]): Promise<number> {
  const [{ groupHelp }, { groupOf, hintFor, unsupportedReason }] = await Promise.all([
    import("./help.js"),
    import("./suggestions.js"),
  ]);
  const [first = ""] = argv;
  if (first.startsWith("-") && argv.length > 1)
    throw errors.invalid({ reason: `put flags after the command: steppe COMMAND ${first} ...` });
  const reason = unsupportedReason(words);
  if (reason !== undefined) throw errors.invalid({ reason });
  const group = groupOf(words);
  if (group.length > 0 && group.length === words.length) {
    process.stdout.write(groupHelp(group.join(" ")));
    return argv.some(isHelpFlag) ? 0 : 1;
  }
  const typed = words.slice(0, group.length + 1).join(" ") || first;
  const help = group.length > 0 ? `${group.join(" ")} -help` : "help";
  const hint = hintFor(words.length > 0 ? words : [first]) ?? `\`steppe ${help}\` lists them`;
  process.stderr.write(`steppe: unknown command "${typed}"; ${hint}\n`);
  return UNKNOWN_COMMAND;
}

function print(text: string): number {
  process.stdout.write(text);
  return 0;
}

/** Runs a command line and resolves with the exit code. Errors take one line; STEPPE_DEBUG adds the stack. */
export async function run(argv: readonly string[]): Promise<number> {
  try {
    return await main(argv);
  } catch (error) {
    const unknownFlag = (error as { code?: unknown }).code === "ERR_PARSE_ARGS_UNKNOWN_OPTION";
    const next = unknownFlag ? "; `steppe agent -help` lists the flags" : "";
    process.stderr.write(`steppe: ${errorLine(error)}${next}\n`);
    if (process.env["STEPPE_DEBUG"] !== undefined && error instanceof Error)
      process.stderr.write(`${error.stack ?? ""}\n`);
    // The work may still succeed, so a script must not take this for its failure.
    return error instanceof SteppeError && error.code === "outcomeUnknown" ? 2 : 1;
  }
}
