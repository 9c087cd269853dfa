import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, describe, expect, test } from "@jest/globals";
import { missingPrograms, unlessMissing } from "../../../test/support/prerequisite.js";

/** The scripts in the shells that they are for. Needs the build. */
const directory = mkdtempSync(join(tmpdir(), "steppe-completion-"));
symlinkSync(fileURLToPath(new URL("../bin/steppe.js", import.meta.url)), join(directory, "steppe"));
writeFileSync(join(directory, "web.nomad.hcl"), "");
afterAll(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));

/** Nobody listens there: what would be asked of a cluster has no answer, and that is not said. */
const env = { PATH: `${directory}:${process.env["PATH"] ?? ""}`, NOMAD_ADDR: "http://127.0.0.1:1", HOME: directory };
const run = (program: string, args: readonly string[]): string =>
  execFileSync(program, args, { cwd: directory, env, encoding: "utf8" });

/** How each shell is asked what it would offer for a line, without a terminal. */
const SHELLS: Readonly<Record<string, (words: readonly string[]) => string>> = {
  bash: (words) => `eval "$(steppe completion bash)"
    COMP_WORDS=(${words.map((word) => `'${word}'`).join(" ")}); COMP_CWORD=${words.length - 1}
    _steppe; printf '%s\\n' "\${COMPREPLY[@]}"`,
  // The completion system sets this option; `_describe` and `_files` want a terminal.
  zsh: (words) => `compdef() { }
    eval "$(steppe completion zsh)"
    _describe() { print -rl -- "\${(@P)2}" }
    _files() { print -rl -- * }
    setopt rc_expand_param
    words=(${words.map((word) => `'${word}'`).join(" ")}); CURRENT=${words.length}; _steppe`,
  fish: (words) => `steppe completion fish | source; complete -C '${words.join(" ")}'`,
};

describe.each(Object.keys(SHELLS))("%s", (shell) => {
  const offered = (...words: readonly string[]): string[] =>
    run(shell, ["-c", SHELLS[shell]?.(words) ?? ""])
      .trim()
      .split("\n")
      .map((line) => line.replace(/[\t:].*/, ""));

  unlessMissing(missingPrograms(shell)).test("offers the words of a command, its flags, and files", () => {
    expect(offered("steppe", "job", "st")).toEqual(["start", "status", "stop"]);
    expect(offered("steppe", "job", "run", "-det")).toEqual(["-detach"]);
    if (shell !== "bash") expect(offered("steppe", "job", "run", "")).toEqual(["steppe", "web.nomad.hcl"]);
  });
});

test("what takes a value is offered none, groups are told from commands, and two dashes stay two", () => {
  const words = (...line: readonly string[]): string => run("steppe", ["completion", "words", ...line]);
  expect(words("job", "run", "-namespace", "")).toBe("");
  expect(words("deploymen")).toBe("deployment\tdeployment ...\n");
  expect(words("job", "run", "--det")).toMatch(/^--detach\t.+\n$/);
  expect(words("job", "status", "w")).toBe("");
});
