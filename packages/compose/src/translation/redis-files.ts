// Redis loads one file. If that is missing it starts empty, and overwrites its snapshot when it stops.

export interface RedisFiles {
  readonly loads: string;
  readonly writes: readonly string[];
}

/** `words` are the server's arguments, which override the `lines` of its configuration. */
export function redisFilesOf(words: readonly string[], lines: readonly string[]): RedisFiles {
  const settings = [...lines, ...` ${words.join(" ")}`.split(" --").slice(1)].map((line) =>
    line.trim().split(/\s+/, 2),
  );
  const value = (name: string, byDefault: string): string => {
    const [, text = ""] = settings.findLast(([key]) => key?.toLowerCase() === name) ?? [name, byDefault];
    return text.replace(/^["']|["']$/g, "");
  };
  const snapshot = value("dbfilename", "dump.rdb");
  const log = `${value("appenddirname", "appendonlydir")}/${value("appendfilename", "appendonly.aof")}`;
  const hasLog = value("appendonly", "no").toLowerCase() === "yes";
  const hasSnapshots = value("save", "3600") !== "";
  return { loads: hasLog ? log : snapshot, writes: [...(hasLog ? [log] : []), ...(hasSnapshots ? [snapshot] : [])] };
}
