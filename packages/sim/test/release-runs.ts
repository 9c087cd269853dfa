import { type ReleaseScript, type ScriptedRelease, simulateReleases } from "../src/index.js";

/** @throws with the story if a promise is broken */
export async function runScript(script: ReleaseScript) {
  const result = await simulateReleases(script);
  if (result.violation) throw new Error(`${result.story.join("\n")}\n${result.violation.message}`);
  return { ...result, story: result.story.join("\n") };
}

/** With `pullSeconds` of 70 the command gives a release up before the servers do. */
export const runReleases = (releases: ScriptedRelease[], pullSeconds = 70) =>
  runScript({ seed: 1, pullSeconds, releases });
