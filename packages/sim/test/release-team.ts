// A team that types its commands one by one, for the stories that no script of `simulateReleases` tells.
import { SimulatedStorage } from "../src/backup/storage.js";
import { SimulatedProcess } from "../src/process.js";
import type { Application } from "../src/product/nodes/application.js";
import { ReleaseCommand } from "../src/releases/command.js";
import { Site } from "../src/releases/site.js";
import { World } from "../src/world.js";

export interface Team {
  readonly site: Site;
  readonly command: ReleaseCommand;
  /** Every task that a node has started. */
  readonly launches: readonly Application[];
  /** A throw keeps the task from starting. */
  beforeLaunch?: (application: Application) => void;
}

/** @throws with the story if `play` does */
export async function withTeam(play: (team: Team) => Promise<void>): Promise<void> {
  const world = new World(1);
  const clock = new SimulatedProcess(world, { rate: 1, wallOffsetMs: 0 }, world.randomFor("thread")).clock();
  await world.withSystemClock(clock, async () => {
    const launches: Application[] = [];
    const onLaunch = (each: Application): void => {
      team.beforeLaunch?.(each);
      launches.push(each);
    };
    const site = new Site(world, 1, { onLaunch, onCommit: () => undefined }, new SimulatedStorage(world));
    const team: Team = { site, command: new ReleaseCommand(site, 70), launches };
    let failure: Error | undefined;
    const played = site
      .start()
      .then(() => play(team))
      .catch((error: Error) => void (failure = error));
    const violation = await world.play(played, 3_600_000, () => site.servers.observe());
    const cause = failure ?? violation;
    if (cause) throw new Error(`${site.story.linesFor(violation).join("\n")}\n${cause.message}`, { cause });
  });
}
