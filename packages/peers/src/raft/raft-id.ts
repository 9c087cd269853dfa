/**
 * A server's Raft ID: the first 13 hexadecimal digits (52 bits) of its UUID, which fit a safe integer. In a version 4
 * UUID, 48 of them are random. If two servers of a cluster collide, adding the second one is rejected.
 */
export function raftIdOf(uuid: string): number {
  const id = Number.parseInt(uuid.replaceAll("-", "").slice(0, 13), 16);
  if (!Number.isSafeInteger(id) || id <= 0) throw new RangeError(`${JSON.stringify(uuid)} is not a UUID`);
  return id;
}
