export { assert, InvariantError, must } from "./assert.js";
export { Backoff } from "./backoff.js";
export { parseBool } from "./bool.js";
export {
  BACKGROUND,
  type Clock,
  DELAY_MAX_MS,
  nowNs,
  NS_PER_MS,
  NS_PER_SECOND,
  pause,
  sleep,
  systemClock,
  type Timer,
  timestampNs,
} from "./clock.js";
export { ClockJumps, MonotonicDeadline, WALL_CLOCK_CHECK_MS } from "./clock-jumps.js";
export { SLOT_MS, slotStart } from "./time-slots.js";
export { parseTimestampMs } from "./timestamps.js";
export { appendTo, compareTexts, firstNames, isRecord } from "./collections.js";
export { formatDuration, parseDuration } from "./duration.js";
export { inBackground, onBackgroundError } from "./error-boundary.js";
export { defineErrors, errorMessage, isDiskFull, StatusError, SteppeError } from "./errors.js";
export { isUUID, type Random, seededRandom, shuffle, systemRandom } from "./random.js";
export { EventLoopSlices, EVENT_LOOP_BUDGET_MS, runToCompletion, yieldToEventLoop } from "./event-loop-slices.js";
export { Glob, matchesGlob } from "./glob.js";
export { KeyedMutex, KeyedSemaphore, Mutex, mutexesOf, Semaphore } from "./mutex.js";
export { namespaceFlag } from "./namespace-flag.js";
export { PendingMap } from "./pending-map.js";
export { acceptProgress, PROGRESS_HEADER, PROGRESS_OPTION } from "./progress.js";
export { Redactor } from "./redactor.js";
export { watchedPartMs } from "./watched-time.js";
export type { Logger } from "./logger.js";
export { escapeControls } from "./control-characters.js";
export { WriteBack } from "./write-back.js";
