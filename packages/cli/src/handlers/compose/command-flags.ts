// The flags that `compose exec` and `compose run` share.
import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { choosesTerminal } from "../allocations/terminal-choice.js";

export const usesTerminal = (invocation: Invocation, hasKeys?: () => boolean): boolean =>
  !invocation.flags.switch("no-tty") && choosesTerminal(invocation, hasKeys);

/** The error omits the word, which may be a secret. */
export function environmentOf({ flags, command }: Invocation): [name: string, value: string][] {
  return flags.list("env").flatMap((pair): [string, string][] => {
    const [, name, value = process.env[pair]] = /^(\w[\w.-]*)(?:=([^]*))?$/.exec(pair) ?? [];
    if (name === undefined) throw errors.usage({ expected: "-env NAME=VALUE", command: `steppe ${command.name}` });
    return value === undefined ? [] : [[name, value]];
  });
}
