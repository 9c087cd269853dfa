import TestSequencer from "@jest/test-sequencer";

/**
 * Tests with real processes (test/) come first: one of them may take five minutes, and it would take them alone if it came last. Jest knows how
 * long a test took only where it has run before.
 */
export default class LongestFirst extends TestSequencer {
  sort(tests) {
    const sorted = super.sort(tests);
    const usesProcesses = ({ path, context }) => path.startsWith(`${context.config.rootDir}/test/`);
    return [...sorted.filter(usesProcesses), ...sorted.filter((test) => !usesProcesses(test))];
  }
}
