// What happens when the reader of stdout has gone, as in `steppe job status | head`.

let goesOn = false;

/** For a command whose exit code reports on work: ending it at a closed pipe would look like its success. */
export function outlastClosedOutput(): void {
  goesOn = true;
}

export function onOutputError(error: NodeJS.ErrnoException): void {
  if (error.code === "EPIPE") return goesOn ? undefined : process.exit(0);
  process.stderr.write(`steppe: cannot write the output: ${error.message}\n`);
  process.exit(1);
}
