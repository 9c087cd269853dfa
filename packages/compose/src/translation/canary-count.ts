interface CanaryFacts {
  readonly count: number;
  /** Another service has it in `depends_on`. */
  readonly isAwaited: boolean;
  readonly hasFixedPort: boolean;
  readonly isImageKnown: boolean;
}

/** How many new copies of a service start beside the old ones, if the nodes have the room. */
export function canaryCount({ count, isAwaited, hasFixedPort, isImageKnown }: CanaryFacts): number {
  // Others wait until all its copies are healthy. If the old ones are not, one canary would never be promoted.
  if (isAwaited) return Math.max(1, count);
  // After the promotion an old copy stops before its successor starts, so with one canary of two, one copy would serve
  // alone. More canaries could exhaust a database's connections, and each with a fixed port needs a free node.
  // Servers of 0.2.0, on which no image is known, may put both on one node.
  return count > 1 && !hasFixedPort && isImageKnown ? 2 : 1;
}
