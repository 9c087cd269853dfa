import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { until } from "../until.js";
import { type BackupSite, shell } from "./site.js";

/** A task that appends unique lines to its volume, and acknowledges each on its output. */
export class Ledger {
  private constructor(private readonly site: BackupSite) {}

  /** A file of `ballastMB` changes all the time, so that it is copied during the pause. */
  static async start(site: BackupSite, ballastMB = 1, task: object = {}): Promise<Ledger> {
    const script = `exec /usr/bin/python3 -u - <<'END'
import os, time, uuid
if not os.path.exists("/data/ballast"): open("/data/ballast", "wb").write(b"ballast!" * ${ballastMB} * 131072)
while True:
  line = str(uuid.uuid4())
  try:
    with open("/data/lines", "a") as file: file.write("\\n" + line)
    print(line); os.utime("/data/ballast")
  except OSError: pass
  time.sleep(0.02)
END`;
    const directory = await site.runJob("ledger", script, task);
    await until(() => existsSync(join(directory, "lines")), "the first line");
    return new Ledger(site);
  }

  async lines(volume = "ledger_data"): Promise<string[]> {
    return readFileSync(join(await this.site.directoryOf(volume), "lines"), "utf8").split("\n");
  }

  async acknowledged(): Promise<string[]> {
    return (await shell("cat [ab]/alloc/*/alloc/logs/main.stdout.0", this.site.path())).match(/^[-\w]{36}$/gm) ?? [];
  }

  /** The acknowledged lines that the volume lacks. With `retired`, those that no old volume has either. */
  async lost({ retired = false } = {}): Promise<string[]> {
    const acknowledged = await this.acknowledged();
    const names = (await this.site.volumes())
      .map(({ Name }) => Name)
      .filter((name) => name === "ledger_data" || (retired && /^retired-.*ledger/.test(name)));
    const stored = new Set((await Promise.all(names.map((name) => this.lines(name)))).flat());
    return acknowledged.filter((line) => !stored.has(line));
  }

  async waitForWrite(): Promise<void> {
    const { length } = await until(() => this.lines());
    await until(async () => (await this.lines()).length > length, "a new line");
  }

  async otherNode(): Promise<string> {
    return (await this.site.set("ledger")).Volumes[0].NodeName === "a" ? "b" : "a";
  }
}
