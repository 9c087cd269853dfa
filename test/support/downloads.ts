/**
 * The program and the arguments that run a command in the machine's network. It is for downloads from package
 * registries, which the network of an isolated test file (scripts/test/isolate.sh) does not reach.
 */
export function withHostNetwork(program: string, words: readonly string[]): [string, string[]] {
  const network = process.env["STEPPE_HOST_NETWORK"];
  return network === undefined ? [program, [...words]] : ["nsenter", [`--net=${network}`, program, ...words]];
}
