import { assert } from "@steppe/shared";
import { commandByName, type CommandName, LOG_VERSION, type PayloadOf } from "../commands/index.js";

/**
 * Raised when entries change in a way that older servers cannot read. Entries of every earlier format are still read.
 */
const FORMAT_VERSION = 2;

const HEADER_BYTES = 3;
const encoder = new TextEncoder();
const decoder = new TextDecoder();
/** Entries are encoded into shared blocks, because a separate buffer for each is slower to allocate and collect. */
const BLOCK_BYTES = 256 * 1024;
let block = new Uint8Array(BLOCK_BYTES);
let usedBytes = 0;
/** Every server of a later log version reads an entry's version, so later corrections need no flag. */
const LAST_VERSION_WITH_FLAGS = 6;

/**
 * An entry's data: one byte of format version, two of the command's id (big-endian), then the payload's JSON text in
 * UTF-8. The entry is applied as `logVersion` prescribes, and omits the payload fields of later versions.
 *
 * The log version is a field of the JSON text, which older servers ignore. They would refuse a longer header.
 */
export function encodeCommand<N extends CommandName>(
  name: N,
  payload: PayloadOf<N>,
  logVersion: number = LOG_VERSION,
): Uint8Array {
  const { id, encode, fieldsSince = {}, corrections } = commandByName(name);
  const fields: Record<string, unknown> = { ...((encode ? encode(payload) : payload) as object), logVersion };
  for (const [field, since] of Object.entries<number>(fieldsSince)) if (since > logVersion) fields[field] = undefined;
  for (const [flag, since] of corrections)
    fields[flag] = since <= Math.min(logVersion, LAST_VERSION_WITH_FLAGS) ? true : undefined;
  const text = JSON.stringify(fields);
  // A UTF-16 unit takes at most three bytes in UTF-8.
  const bytesMax = HEADER_BYTES + text.length * 3;
  // A large entry gets its own buffer: starting a new block for it would waste much of the current one.
  const ownBuffer = bytesMax > BLOCK_BYTES / 4;
  if (!ownBuffer && usedBytes + bytesMax > BLOCK_BYTES) {
    block = new Uint8Array(BLOCK_BYTES);
    usedBytes = 0;
  }
  const target = ownBuffer ? new Uint8Array(bytesMax) : block.subarray(usedBytes, usedBytes + bytesMax);
  target[0] = FORMAT_VERSION;
  target[1] = id >>> 8;
  target[2] = id & 0xff;
  const { written } = encoder.encodeInto(text, target.subarray(HEADER_BYTES));
  const lengthBytes = HEADER_BYTES + written;
  // Copy, to release the unused part of the buffer.
  if (ownBuffer) return target.slice(0, lengthBytes);
  usedBytes += lengthBytes;
  return target.subarray(0, lengthBytes);
}

export interface DecodedCommand {
  readonly id: number;
  readonly payload: unknown;
  /** The log version under which the entry was proposed; undefined if its leader did not record one. */
  readonly logVersion: number | undefined;
}

/** Throws `InvariantError` for an entry of another format. */
export function decodeCommand(data: Uint8Array): DecodedCommand {
  assert(
    data.length > HEADER_BYTES && (data[0] as number) <= FORMAT_VERSION,
    "The entry's format is unknown: this server is older than its leader.",
  );
  const text = decoder.decode(data.subarray(HEADER_BYTES));
  const { logVersion, ...payload } = JSON.parse(text) as { logVersion?: number };
  return { id: commandIdOf(data), payload, logVersion };
}

/** Reads only the command ID of an encoded entry. */
export function commandIdOf(data: Uint8Array): number {
  return ((data[1] as number) << 8) | (data[2] as number);
}
