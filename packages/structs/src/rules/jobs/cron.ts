import { type ZonedTime, zonedTime } from "./time-zone.js";

/** A parsed cron expression. Each field holds the values that match. */
export interface CronSchedule {
  readonly seconds: ReadonlySet<number>;
  readonly minutes: ReadonlySet<number>;
  readonly hours: ReadonlySet<number>;
  readonly months: ReadonlySet<number>;
  readonly years: ReadonlySet<number> | null;
  /** The rules for the day of the month and the day of the week. Null if the field is `*`. */
  readonly dayOfMonth: DayRule | null;
  readonly dayOfWeek: DayRule | null;
  /**
   * True if the schedule is an interval instead of a fixed time of day. It then fires in both passes of an hour that
   * repeats when clocks are set back.
   */
  readonly repeats: boolean;
}

interface Day {
  readonly year: number;
  /** 1-12 */
  readonly month: number;
  readonly day: number;
  /** 0 is Sunday. */
  readonly weekday: number;
  readonly daysInMonth: number;
}
type DayRule = (day: Day) => boolean;

const LAST_YEAR = 2099;
const MONTHS = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const NAMED: Readonly<Record<string, string>> = {
  "@yearly": "0 0 0 1 1 * *",
  "@annually": "0 0 0 1 1 * *",
  "@monthly": "0 0 0 1 * * *",
  "@weekly": "0 0 0 * * 0 *",
  "@daily": "0 0 0 * * * *",
  "@midnight": "0 0 0 * * * *",
  "@hourly": "0 0 * * * * *",
};

/**
 * Parses a cron expression as Nomad does. Five fields are minute, hour, day of month, month and day of week. A sixth is
 * the year. With seven, the first is the second. It supports `L`, `W` and `#` in days, names of months and weekdays,
 * and shorthands such as `@daily`.
 * `isStored` skips the check for intervals that exceed their field, so that jobs accepted before that check keep
 * running.
 * @throws Error that says which field is wrong
 */
export function parseCron(text: string, isStored = false): CronSchedule {
  const expanded = NAMED[text.trim().toLowerCase()] ?? text.trim();
  if (expanded.startsWith("@"))
    throw new Error(`unknown name ${text}: use @hourly, @daily, @weekly, @monthly or @yearly`);
  const fields = expanded.toLowerCase().split(/\s+/);
  if (fields.length < 5) throw new Error(`missing field(s): there are ${expanded === "" ? 0 : fields.length} of 5`);
  if (fields.length > 7) throw new Error(`too many fields: there are ${fields.length}, and 7 at most`);
  if (fields.length < 7) fields.unshift("0");
  if (!isStored) for (const [i, field] of fields.entries()) assertIntervals(field, FIELDS[i] ?? ["year", LAST_YEAR]);
  const [second = "", minute = "", hour = "", monthDay = "", month = "", weekday = "", year = "*"] = fields;
  return {
    seconds: values("second", second, 0, 59),
    minutes: values("minute", minute, 0, 59),
    hours: values("hour", hour, 0, 23),
    months: values("month", month, 1, 12, MONTHS),
    years: isAny(year) ? null : values("year", year, 1970, LAST_YEAR),
    dayOfMonth: isAny(monthDay) ? null : anyOf(monthDay.split(",").map(monthDayRule)),
    dayOfWeek: isAny(weekday) ? null : anyOf(weekday.split(",").map(weekdayRule)),
    repeats: /[*?/-]/.test(minute + hour),
  };
}

/**
 * Returns the first matching time after `afterMs` in a time zone, or undefined if there is none until 2099. Unless the
 * schedule is an interval (`repeats`), a time that a clock change skips fires at that change, and a time that occurs
 * twice fires the first time only.
 */
export function nextCron(schedule: CronSchedule, afterMs: number, timeZone = "UTC"): number | undefined {
  const zone = zonedTime(timeZone);
  const offsetMs = zone.offsetMs(afterMs);
  // If clocks are set back within a day, start earlier by that amount, because those wall-clock times recur.
  const backMs = schedule.repeats ? Math.max(0, offsetMs - zone.offsetMs(afterMs + DAY_MS)) : 0;
  // Iterate over wall-clock times as if they were UTC, and convert only the matches.
  const startMs = Math.floor((afterMs + offsetMs) / 1000) * 1000 + 1000 - backMs;
  let next: number | undefined;
  for (const localMs of localTimes(schedule, startMs)) {
    // No remaining wall-clock time can be earlier than `next`.
    if (next !== undefined && localMs - offsetMs >= next) return next;
    const times = schedule.repeats ? zone.toUtcTimesMs(localMs) : [firstTimeFrom(zone, localMs)];
    for (const atMs of times) if (atMs > afterMs && atMs < (next ?? Infinity)) next = atMs;
    if (next !== undefined && backMs === 0) return next;
  }
  return next;
}

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** The first moment at which the zone's clocks show this time or a later one. */
function firstTimeFrom(zone: ZonedTime, localMs: number): number {
  return zone.toUtcTimesMs(localMs)[0] ?? firstTimeFrom(zone, localMs - (localMs % MINUTE_MS) + MINUTE_MS);
}

/** Yields the matching wall-clock times in order, starting at `fromMs`. */
function* localTimes(schedule: CronSchedule, fromMs: number): Generator<number> {
  const [hours, minutes, seconds] = [schedule.hours, schedule.minutes, schedule.seconds].map(sorted);
  for (let dayMs = Math.floor(fromMs / DAY_MS) * DAY_MS; ;) {
    const date = new Date(dayMs);
    const [year, month] = [date.getUTCFullYear(), date.getUTCMonth() + 1];
    if (year > LAST_YEAR) return;
    if (schedule.years?.has(year) === false || !schedule.months.has(month)) {
      dayMs = Date.UTC(year, month, 1);
      continue;
    }
    if (dayMatches(schedule, date)) {
      for (const hour of hours ?? [])
        for (const minute of minutes ?? [])
          for (const second of seconds ?? []) {
            const atMs = dayMs + ((hour * 60 + minute) * 60 + second) * 1000;
            if (atMs >= fromMs) yield atMs;
          }
    }
    dayMs += DAY_MS;
  }
}

/** If both day fields are restricted, a match in either is enough. */
function dayMatches({ dayOfMonth, dayOfWeek }: CronSchedule, date: Date): boolean {
  if (!dayOfMonth && !dayOfWeek) return true;
  const day = dayOf(date);
  return (dayOfMonth?.(day) ?? false) || (dayOfWeek?.(day) ?? false);
}

function dayOf(date: Date): Day {
  const [year, month] = [date.getUTCFullYear(), date.getUTCMonth()];
  const daysInMonth = new Date(Date.UTC(year, month + 1, 0)).getUTCDate();
  return { year, month: month + 1, day: date.getUTCDate(), weekday: date.getUTCDay(), daysInMonth };
}

function monthDayRule(text: string): DayRule {
  if (text === "l") return ({ day, daysInMonth }) => day === daysInMonth;
  if (text === "lw" || text === "wl") return (day) => day.day === nearestWeekday(day, day.daysInMonth);
  const workday = /^(\d{1,2})w$/.exec(text);
  if (workday) {
    const target = Number(workday[1]);
    if (target < 1 || target > 31) throw outOfRange("day-of-month", text);
    return (day) => target <= day.daysInMonth && day.day === nearestWeekday(day, target);
  }
  const days = values("day-of-month", text, 1, 31);
  return ({ day }) => days.has(day);
}

/** The weekday (Monday to Friday) of the month that is nearest to one of its days. */
function nearestWeekday({ day, weekday, daysInMonth }: Day, target: number): number {
  const targetWeekday = (((weekday + target - day) % 7) + 7) % 7;
  if (targetWeekday === 6) return target > 1 ? target - 1 : target + 2;
  if (targetWeekday === 0) return target < daysInMonth ? target + 1 : target - 2;
  return target;
}

function weekdayRule(text: string): DayRule {
  const special = /^([a-z]{3}|\d)(?:l|#(\d))$/.exec(text);
  if (special) {
    const wanted = valueOf("day-of-week", special[1] ?? "", 0, 7, WEEKDAYS) % 7;
    if (special[2] === undefined) return ({ day, weekday, daysInMonth }) => weekday === wanted && day + 7 > daysInMonth;
    const nth = Number(special[2]);
    if (nth < 1 || nth > 5) throw outOfRange("day-of-week", text);
    return ({ day, weekday }) => weekday === wanted && Math.ceil(day / 7) === nth;
  }
  const days = values("day-of-week", text, 0, 7, WEEKDAYS);
  return ({ weekday }) => days.has(weekday) || (weekday === 0 && days.has(7));
}

function values(field: string, text: string, min: number, max: number, names: readonly string[] = []): Set<number> {
  const found = new Set<number>();
  for (const part of text.split(",")) {
    const match = /^(\*|\?|[a-z0-9]+)(?:-([a-z0-9]+))?(?:\/(\d+))?$/.exec(part);
    if (!match) throw new Error(`syntax error in ${field} field: '${part}'`);
    const [, first = "", last, stepText] = match;
    const any = isAny(first);
    const step = stepText === undefined ? 1 : Number(stepText);
    if (step < 1 || (any && last !== undefined)) throw new Error(`syntax error in ${field} field: '${part}'`);
    const from = any ? min : valueOf(field, first, min, max, names);
    // `5/15` continues to the end of the range.
    const open = any || (last === undefined && stepText !== undefined);
    const to = open ? max : last === undefined ? from : valueOf(field, last, min, max, names);
    if (to < from) throw new Error(`syntax error in ${field} field: '${part}' ends before it begins`);
    for (let value = from; value <= to; value += step) found.add(value);
  }
  return found;
}

const FIELDS: readonly (readonly [name: string, max: number])[] = [
  ...([
    ["second", 59],
    ["minute", 59],
    ["hour", 23],
    ["day-of-month", 31],
    ["month", 12],
    ["day-of-week", 7],
  ] as const),
];

/** Rejects a step that exceeds its field: `*\/90` in the minutes would silently mean every hour. */
function assertIntervals(field: string, [name, max]: readonly [string, number]): void {
  for (const part of field.split(","))
    if (Number(/\/(\d+)$/.exec(part)?.[1] ?? 0) > max)
      throw new Error(`${name} field: '${part}' is an invalid interval: ${max} is the longest`);
}

function valueOf(field: string, text: string, min: number, max: number, names: readonly string[]): number {
  const named = names.indexOf(text.slice(0, 3));
  const firstNameValue = min === 1 ? 1 : 0;
  const numeric = /^\d+$/.test(text) ? Number(text) : NaN;
  const value = named >= 0 ? firstNameValue + named : numeric;
  if (Number.isNaN(value)) throw new Error(`syntax error in ${field} field: '${text}'`);
  if (value < min || value > max) throw outOfRange(field, text);
  return value;
}

const outOfRange = (field: string, text: string): Error => new Error(`${field} field: '${text}' is out of range`);
const isAny = (text: string): boolean => text === "*" || text === "?";
const sorted = (set: ReadonlySet<number>): number[] => [...set].sort((a, b) => a - b);
const anyOf =
  (rules: readonly DayRule[]): DayRule =>
  (day) =>
    rules.some((rule) => rule(day));
