import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";

import { errors, fileReason } from "../../errors.js";
import type { Invocation } from "../../invocation.js";

/** A line of an audit log, with its fields of the hash chain. */
interface Line {
  readonly path: string;
  readonly number: number;
  readonly hash: string;
  readonly previousHash: string | undefined;
  readonly sequence: number | undefined;
}

/**
 * Verifies the hash chain: each line holds its sequence number and the SHA-256 of the previous line. Reports the first
 * altered line, with exit code 1. Lines removed from the end can be detected only by comparing the last hash with a
 * known one, so that hash is printed.
 */
export async function verifyAuditLog({ args, out, note }: Pick<Invocation, "args" | "out" | "note">): Promise<number> {
  let before: Line | undefined;
  let suspect: Line | undefined;
  let first: Line | undefined;
  for await (const line of lines(args)) {
    first ??= line;
    if (suspect !== undefined) {
      // A line's `previous_hash` did not match. If the next line matches it, the earlier line was altered; otherwise
      // that line itself was.
      return broken(note, before?.hash === line.previousHash ? suspect : (before ?? suspect));
    }
    if (line.previousHash === undefined || line.sequence === undefined) return broken(note, line);
    if (before !== undefined && line.sequence !== (before.sequence ?? 0) + 1) return missing(note, before, line);
    if (before !== undefined && line.previousHash !== before.hash) suspect = before;
    before = line;
  }
  if (suspect !== undefined) return broken(note, suspect);
  if (first === undefined || before === undefined) throw errors.invalid({ reason: `${args.join(", ")} is empty` });
  out.line(`Unchanged: events ${first.sequence} to ${before.sequence}; the last hash is ${before.hash}`);
  return 0;
}

function broken(note: (text: string) => void, { path, number }: Line): number {
  note(`${path}:${number}: this line has been changed`);
  return 1;
}

function missing(note: (text: string) => void, before: Line, { path, number, sequence }: Line): number {
  note(`${path}:${number}: event ${sequence} follows event ${before.sequence}: lines are missing, or out of order`);
  return 1;
}

async function* lines(paths: readonly string[]): AsyncGenerator<Line> {
  for (const path of paths) {
    let number = 0;
    try {
      for await (const text of createInterface({
        input: path === "-" ? process.stdin : createReadStream(path),
        crlfDelay: Infinity,
      })) {
        yield { path, number: ++number, hash: createHash("sha256").update(text).digest("hex"), ...chainOf(text) };
      }
    } catch (error) {
      throw errors.file({ path, reason: fileReason(error) }, error);
    }
  }
}

function chainOf(text: string): Pick<Line, "previousHash" | "sequence"> {
  try {
    const { previous_hash: previousHash, sequence } = JSON.parse(text) as Record<string, unknown>;
    return {
      previousHash: typeof previousHash === "string" ? previousHash : undefined,
      sequence: typeof sequence === "number" ? sequence : undefined,
    };
  } catch {
    return { previousHash: undefined, sequence: undefined };
  }
}
