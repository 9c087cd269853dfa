import { chmod, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { findLimitedProgram } from "../../linux/src/programs.js";
import { findUser } from "../../linux/src/users.js";
import { assertAllowed } from "../src/process/user-rules.js";
import { type UserRules } from "../src/process/user-rules.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

const { PATH: before } = process.env;

afterEach(async () => {
  process.env["PATH"] = before;
  await removeTemporaryDirectories();
});

async function addProgram(directory: string, name: string, script: string): Promise<string> {
  const file = path.join(directory, name);
  await writeFile(file, `#!/bin/sh\n${script}\n`);
  await chmod(file, 0o755);
  return file;
}

test("a user whom only a directory such as LDAP knows is found, with all of his groups", async () => {
  const directory = await temporaryDirectory();
  await addProgram(directory, "getent", "[ \"$2\" = ann ] && echo 'ann:*:70001:70000:Ann:/home/ann:/bin/sh'");
  await addProgram(directory, "id", "echo 70000 4343");
  process.env["PATH"] = `${directory}:${before}`;
  expect(await findUser("ann")).toEqual({
    name: "ann",
    home: "/home/ann",
    uid: 70001,
    gid: 70000,
    groups: [70000, 4343],
  });
  await expect(findUser("nobody-knows")).rejects.toMatchObject({ code: "unknownUser" });
});

test("whom the operator forbids is refused by any of his names and numbers", async () => {
  const root = { name: "toor", uid: 0, gid: 0, groups: [0, 12] };
  const refusal = (rules: Partial<UserRules>): Promise<void> => assertAllowed(root, { deniedUsers: [], ...rules });
  await expect(refusal({ deniedUsers: ["root"] })).rejects.toThrow("user.denylist");
  await expect(refusal({ deniedUids: "0-10,99" })).rejects.toThrow("denied_host_uids");
  await expect(refusal({ deniedGids: "10-12" })).rejects.toThrow("denied_host_gids");
  await expect(refusal({ deniedUsers: ["daemon"], deniedUids: "1-10", deniedGids: "13" })).resolves.toBeUndefined();
});

test("a program that lacks the options of the field's own is told from it", async () => {
  const directory = await temporaryDirectory();
  const whole = await addProgram(directory, "whole", "echo 'whole from util-linux 2.38.1'");
  // As BusyBox 1.36 answers.
  const reduced = await addProgram(
    directory,
    "reduced",
    "echo \"unshare: unrecognized option '--version'\" >&2; exit 1",
  );
  expect(await findLimitedProgram([whole])).toBeUndefined();
  expect(await findLimitedProgram([whole, reduced])).toBe(reduced);
});
