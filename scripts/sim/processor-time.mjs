/** A budget of processor time gives a search the same seeds on a busy machine as on an idle one. */
export function processorMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
