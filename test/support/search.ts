/**
 * Whether the tests run in the soak tier. Only there may a test search for a fixed time, or assert how long something
 * takes: elsewhere the result must not depend on the machine's speed.
 */
export const IS_SOAK = process.env["STEPPE_TEST_TIER"] === "soak";

/** Whether the tests run in the release tier. A file there may import one of another tier, which then does more. */
export const IS_RELEASE = process.env["STEPPE_TEST_TIER"] === "release";

/** The seed of all random choices. The soak tier draws a new one for each run, and prints it. */
export const SEED = Number(process.env["STEPPE_TEST_SEED"] ?? 1);

/** How long each search of the soak tier goes on. It is 0 in the other tiers. */
export const SEARCH_SECONDS = IS_SOAK ? Number(process.env["STEPPE_SOAK_SECONDS"] ?? 300) : 0;
