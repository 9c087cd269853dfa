/**
 * A build is named by its version and, if that is known, its revision: `0.2.0+5b0d2c81`, or `0.2.0+5b0d2c81.dirty`
 * with uncommitted changes. The name is a semantic version, and one word in a table.
 */
export const buildName = (version: string, revision = ""): string => (revision ? `${version}+${revision}` : version);

export function parseBuildName(name: string): { version: string; revision: string } {
  const [version = "", revision = ""] = name.split("+");
  return { version, revision };
}

/** The build of a node's agent. Empty if the node was registered by another program. */
export function nodeBuild({ Attributes }: { readonly Attributes: Readonly<Record<string, string>> }): string {
  const version = Attributes["steppe.version"];
  return version === undefined ? "" : buildName(version, Attributes["nomad.revision"]);
}
