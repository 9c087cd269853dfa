import { NOMAD_VERSION, revision, version } from "@steppe/agent/version";

/**
 * Through a link named `nomad`, this also prints the compatible Nomad version in the form that other projects' test
 * helpers look for.
 */
export function versionText(): string {
  const name = process.argv[1]?.split(/[/\\]/).at(-1);
  const lines = [`Steppe v${version()}`];
  if (name === "nomad") lines.unshift(`Nomad v${NOMAD_VERSION}`);
  if (revision() !== "") lines.push(`Revision ${revision()}`);
  return `${lines.join("\n")}\n`;
}
