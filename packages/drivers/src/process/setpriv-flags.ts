import type { TaskUser } from "@steppe/linux";

/** The flags of `setpriv` that switch to a user and its groups. */
export const userFlags = ({ uid, gid, groups }: Pick<TaskUser, "uid" | "gid" | "groups">): string[] => [
  `--reuid=${uid}`,
  `--regid=${gid}`,
  `--groups=${groups.join(",")}`,
];

/** The flags of `setpriv` that leave these capabilities, and no others, to a user who is not root. */
export const ambientFlags = (names: readonly string[]): string[] =>
  ["--inh-caps", "--ambient-caps"].map((flag) => `${flag}=${onlyCapabilities(names)}`);

/** A set of capabilities as `setpriv` reads it. */
export const onlyCapabilities = (names: readonly string[]): string =>
  ["-all", ...[...new Set(names)].map((name) => `+${name}`)].join(",");
