/** Reads `STEPPE_X`, or else `NOMAD_X`. Values are trimmed, as env files with CRLF need, and an empty one is unset. */
export function setting(name: string): string | undefined {
  return process.env[`STEPPE_${name}`]?.trim() || process.env[`NOMAD_${name}`]?.trim() || undefined;
}

export function switchedOn(name: string): boolean {
  return /^(1|t|true)$/i.test(setting(name) ?? "");
}
