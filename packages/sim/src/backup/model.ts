// What the manual promises about one database's data, checked against the machines and not against the servers' state.
import type { Application } from "../product/nodes/application.js";
import type { Story } from "../product/story/story.js";

const volumeOf = ({ volumes: [path = ""] }: Application): string => path.slice("/volumes/".length);

export class DataModel {
  /** What a restore that the team has asked for must bring back. Without one, no write may be lost. */
  restorable: readonly number[] | undefined;
  /** The team has said that this node is off. What it writes after that is not promised. */
  abandonedNode: string | undefined;
  /** The volumes that the database has started on, in order. */
  readonly volumes: string[] = [];
  #writes = 0;

  constructor(
    private readonly contents: Map<string, number[]>,
    private readonly story: () => Story,
  ) {}

  onLaunch(application: Application): void {
    const [volume, current] = [volumeOf(application), this.volumes.at(-1)];
    if (volume === current) return;
    if (this.volumes.includes(volume))
      this.story().broken("old data is never mounted again", `a task starts on ${volume}`);
    const found = (this.contents.get(volume) ?? []).join();
    const expected = (this.restorable ?? this.contents.get(current ?? "") ?? []).join();
    if (found !== expected)
      this.story().broken("no write is lost", `the new volume has [${found}], and not [${expected}]`);
    this.volumes.push(volume);
    if (!this.contents.has(volume)) this.contents.set(volume, []);
  }

  /** Each running task acknowledges one more write. */
  onTick(running: readonly Application[]): void {
    for (const volume of this.volumes)
      if (!this.contents.has(volume)) this.story().broken("old data is kept", `${volume} was deleted`);
    for (const application of running) {
      const volume = volumeOf(application);
      if (volume !== this.volumes.at(-1) && application.nodeName !== this.abandonedNode)
        this.story().broken("one copy is written to", `${application.nodeName} still writes to the old volume`);
      this.contents.get(volume)?.push(++this.#writes);
    }
  }
}
