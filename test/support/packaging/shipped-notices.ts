/** A text from the notices of each kind of thing that every installed program has. */
const PROGRAM = [
  "\nexpress ",
  "\npreact ",
  "SIL OPEN FONT LICENSE",
  "Evan Wallace",
  "The LevelDB Authors",
  "snappy/COPYING",
  "\nmsgpackr-extract ",
];

/** The Debian package and the archive also include Node and libatomic. */
export const RUNTIME = ["Copyright Node.js contributors", "GCC RUNTIME LIBRARY EXCEPTION"];

export const missingNotices = (notices: string, further: readonly string[] = []): string[] =>
  [...PROGRAM, ...further].filter((text) => !notices.includes(text));
