export { assert, InvariantError, must } from "./assert.js";
export { parseBool } from "./bool.js";
export { type Clock, DELAY_MAX_MS, nowNs, sleep, systemClock, type Timer, timestampNs } from "./clock.js";
export { formatDuration, parseDuration } from "./duration.js";
export { defineErrors, type ErrorKind, errorMessage, SteppeError } from "./errors.js";
export { isUUID, type Random, seededRandom, shuffle, systemRandom } from "./random.js";
export { EventLoopSlices, TURN_BUDGET_MS, yieldToEventLoop } from "./event-loop-slices.js";
export { Glob } from "./glob.js";
export type { Logger } from "./logger.js";
