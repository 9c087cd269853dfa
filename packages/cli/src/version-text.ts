import { NOMAD_VERSION, version } from "@steppe/agent/version";

/**
 * Through a link named `nomad`, this also prints the compatible Nomad version in the form that other projects' test
 * helpers look for.
 */
export function versionText(): string {
  const name = process.argv[1]?.split(/[/\\]/).at(-1);
  return name === "nomad" ? `Nomad v${NOMAD_VERSION}\nSteppe v${version()}\n` : `Steppe v${version()}\n`;
}
