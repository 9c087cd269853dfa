import { generateKeyPairSync } from "node:crypto";
import { existsSync } from "node:fs";

import { NS_PER_MS } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { confirmOverwrite } from "../../objects/confirmation.js";
import { givenPlace, keyPathOf, publicKeyOf, readKeyFile, seedOf, writeKeyFile } from "./key-file.js";
import { printSettings, readStatus } from "./status.js";

export async function setUpBackup(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const before = await readStatus(invocation);
  if (flags.switch("destroy")) {
    await confirmOverwrite(invocation, "the backups' settings", "stops all backups");
    await api.request("deleteBackupSettings");
    out.line("No backups are made any more. Those in the repository stay, and the key file still opens them.");
    return 0;
  }
  const [path, place, isNew] = [keyPathOf(flags), givenPlace(flags), before.Schedule === null];
  let file = existsSync(path) ? readKeyFile(path) : undefined;
  if (isNew && !file) {
    if (place.Repository === undefined)
      throw errors.usage({ expected: "-repository URL", command: "steppe setup backup" });
    file = { Environment: {}, ...place, Repository: place.Repository, key: generateKeyPairSync("x25519").privateKey };
    // On the disk before anything is encrypted with it.
    await writeKeyFile(path, file);
    invocation.note(`Wrote the new key file ${path}. If the test fails, the next attempt uses it again.`);
  }
  const changesPlace = Object.keys(place).length > 0;
  if (changesPlace && before.PublicKey !== "" && (!file || publicKeyOf(file.key) !== before.PublicKey))
    throw errors.invalid({
      reason: `${path} is not this cluster's key file, which must get the new values too: name that with -key`,
    });
  const next = file && (isNew || changesPlace) ? { ...file, ...place } : undefined;
  const every = flags.duration("every");
  const [KeepDaily, KeepWeekly, KeepMonthly] = ["daily", "weekly", "monthly"].map((name) =>
    flags.number(`keep-${name}`),
  );
  const body = {
    ...(next && {
      Repository: next.Repository,
      Environment: next.Environment,
      Seed: seedOf(next.key),
      PublicKey: publicKeyOf(next.key),
    }),
    IntervalMs: every === undefined ? undefined : Math.round(every / NS_PER_MS),
    KeepDaily,
    KeepWeekly,
    KeepMonthly,
    Resume: flags.switch("resume"),
  };
  invocation.note("Testing the repository ...");
  const { TestedNodes: nodes } = await api.request("setBackupSettings", { body, timeoutMs: 0 });
  if (next && changesPlace) await writeKeyFile(path, next);
  out.line(`The repository works from the leader${nodes.length > 0 ? `, and from ${nodes.join(", ")}` : ""}.`);
  printSettings(invocation, await readStatus(invocation));
  if (isNew) out.line("The first backups begin now: see `steppe backup status`.");
  if (next) out.line(`Keep ${path} off these machines. Without it, nobody can read the backups.`);
  return 0;
}
