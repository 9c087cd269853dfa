let lastProgressMs = 0;

/** A line that changes in place on a terminal, and a line every ten seconds elsewhere. */
export function progress(text) {
  if (process.stderr.isTTY) process.stderr.write(`\r${text}`);
  else if (performance.now() - lastProgressMs > 10_000) {
    lastProgressMs = performance.now();
    console.error(text);
  }
}

export function clearLine() {
  if (process.stderr.isTTY) process.stderr.write("\r\x1b[K");
}
