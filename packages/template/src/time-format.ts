/** A time as shown on the wall clock of a time zone. */
interface ZonedTime {
  readonly date: Date;
  readonly offsetMinutes: number;
  readonly zone: string;
}

const LAYOUT =
  /January|Jan(?![a-z])|Monday|Mon(?![a-z])|MST|2006|__2|_2(?!006)|002|0[1-6]|15|PM|pm|-07:00:00|-070000|-07:00|-0700|-07|Z07:00:00|Z070000|Z07:00|Z0700|Z07|[.,]0+(?!\d)|[.,]9+(?!\d)|[1-5]/g;

const MONTHS = [
  "January",
  "February",
  "March",
  "April",
  "May",
  "June",
  "July",
  "August",
  "September",
  "October",
  "November",
  "December",
];
const DAYS = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/** Go's time.Format. The layout is the reference time, 2 January 2006, 15:04:05 (pkg.go.dev/time, "Layout"). */
export function formatTime(timeMs: number, layout: string, timeZone = "UTC"): string {
  const zoned = toZonedTime(timeMs, timeZone);
  return layout.replace(LAYOUT, (part) => partOf(part, zoned));
}

function toZonedTime(timeMs: number, timeZone: string): ZonedTime {
  if (timeZone === "UTC" || timeZone === "") return { date: new Date(timeMs), offsetMinutes: 0, zone: "UTC" };
  const options = { timeZone: timeZone === "Local" ? undefined : timeZone, timeZoneName: "longOffset" } as const;
  const partIn = (type: "longOffset" | "short"): string =>
    new Intl.DateTimeFormat("en-US", { ...options, timeZoneName: type })
      .formatToParts(timeMs)
      .find((part) => part.type === "timeZoneName")?.value ?? "";
  const [, sign = "+", hours = "0", minutes = "0"] = /([+-])(\d+):(\d+)/.exec(partIn("longOffset")) ?? [];
  const offsetMinutes = (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
  const name = partIn("short");
  const zone = /^[A-Z]+$/.test(name) ? name : `${sign}${hours.padStart(2, "0")}${minutes === "00" ? "" : minutes}`;
  return { date: new Date(timeMs + offsetMinutes * 60_000), offsetMinutes, zone };
}

const twoDigits = (value: number): string => String(value).padStart(2, "0");

function partOf(part: string, { date, offsetMinutes, zone }: ZonedTime): string {
  const [day, month, hour] = [date.getUTCDate(), date.getUTCMonth(), date.getUTCHours()];
  const dayOfYear = Math.floor((date.getTime() - Date.UTC(date.getUTCFullYear(), 0, 1)) / 86_400_000) + 1;
  const parts: Readonly<Record<string, () => string>> = {
    January: () => MONTHS[month] ?? "",
    Jan: () => (MONTHS[month] ?? "").slice(0, 3),
    Monday: () => DAYS[date.getUTCDay()] ?? "",
    Mon: () => (DAYS[date.getUTCDay()] ?? "").slice(0, 3),
    MST: () => zone,
    "2006": () => String(date.getUTCFullYear()).padStart(4, "0"),
    "06": () => twoDigits(date.getUTCFullYear() % 100),
    "01": () => twoDigits(month + 1),
    "1": () => String(month + 1),
    "02": () => twoDigits(day),
    _2: () => String(day).padStart(2),
    "2": () => String(day),
    "002": () => String(dayOfYear).padStart(3, "0"),
    __2: () => String(dayOfYear).padStart(3),
    "15": () => twoDigits(hour),
    "03": () => twoDigits(hour % 12 || 12),
    "3": () => String(hour % 12 || 12),
    "04": () => twoDigits(date.getUTCMinutes()),
    "4": () => String(date.getUTCMinutes()),
    "05": () => twoDigits(date.getUTCSeconds()),
    "5": () => String(date.getUTCSeconds()),
    PM: () => (hour < 12 ? "AM" : "PM"),
    pm: () => (hour < 12 ? "am" : "pm"),
  };
  const known = parts[part];
  if (known) return known();
  if (/^[.,]/.test(part)) return fraction(part, date.getUTCMilliseconds());
  if (part.startsWith("Z") && offsetMinutes === 0) return "Z";
  const [sign, minutes] = [offsetMinutes < 0 ? "-" : "+", Math.abs(offsetMinutes)];
  const colon = part.includes(":") ? ":" : "";
  const pieces = [twoDigits(Math.floor(minutes / 60)), twoDigits(minutes % 60), "00"];
  return sign + pieces.slice(0, part.replace(/\D/g, "").length / 2).join(colon);
}

/** Formats fractional seconds. A layout of nines (`.999`) drops trailing zeros. */
function fraction(part: string, milliseconds: number): string {
  const digits = String(milliseconds)
    .padStart(3, "0")
    .padEnd(part.length - 1, "0")
    .slice(0, part.length - 1);
  if (!part.includes("9")) return `${part[0]}${digits}`;
  const short = digits.replace(/0+$/, "");
  return short === "" ? "" : `${part[0]}${short}`;
}

const LAYOUT_PARSERS: Readonly<
  Record<string, readonly [pattern: string, set: (text: string, into: ParsedTime) => void]>
> = {
  "2006": ["\\d{4}", (text, into) => (into.year = Number(text))],
  "06": ["\\d\\d", (text, into) => (into.year = Number(text) + (Number(text) >= 69 ? 1900 : 2000))],
  "01": ["\\d\\d", (text, into) => (into.month = Number(text))],
  "1": ["\\d\\d?", (text, into) => (into.month = Number(text))],
  January: [MONTHS.join("|"), (text, into) => (into.month = MONTHS.indexOf(text) + 1)],
  Jan: [MONTHS.map((name) => name.slice(0, 3)).join("|"), (text, into) => (into.month = monthOf(text))],
  "02": ["\\d\\d", (text, into) => (into.day = Number(text))],
  "2": ["\\d\\d?", (text, into) => (into.day = Number(text))],
  _2: [" ?\\d\\d?", (text, into) => (into.day = Number(text))],
  "15": ["\\d\\d", (text, into) => (into.hour = Number(text))],
  "03": ["\\d\\d", (text, into) => (into.hour = Number(text))],
  "3": ["\\d\\d?", (text, into) => (into.hour = Number(text))],
  PM: ["AM|PM", (text, into) => (into.isAfternoon = text === "PM")],
  "04": ["\\d\\d", (text, into) => (into.minute = Number(text))],
  "05": ["\\d\\d(?:\\.\\d+)?", (text, into) => (into.second = Number(text))],
};
interface ParsedTime {
  year: number;
  month: number;
  day: number;
  hour: number;
  minute: number;
  second: number;
  offsetMinutes?: number;
  isAfternoon?: boolean;
}
const monthOf = (short: string): number => MONTHS.findIndex((name) => name.startsWith(short)) + 1;
const ZONE = "Z|[+-]\\d\\d:?\\d\\d|[A-Z]{3,4}";

/**
 * Go's time.ParseInLocation, in the local time zone unless the text has an offset. Returns undefined if the text does
 * not match the layout.
 */
export function parseTime(text: string, layout: string): number | undefined {
  const parts = [...layout.matchAll(LAYOUT)].map(([part]) => part);
  const between = layout.split(LAYOUT).map((literal) => literal.replace(/[\\.+*?()|[\]{}^$]/g, "\\$&"));
  const pattern = between.map(
    (literal, i) => literal + (i < parts.length ? `(${LAYOUT_PARSERS[parts[i] ?? ""]?.[0] ?? ZONE})` : ""),
  );
  const found = new RegExp(`^${pattern.join("")}$`).exec(text);
  if (!found) return undefined;
  const into: ParsedTime = { year: 0, month: 1, day: 1, hour: 0, minute: 0, second: 0 };
  for (const [i, part] of parts.entries()) {
    const value = found[i + 1] ?? "";
    const [, sign, hours, minutes] = /^([+-])(\d\d):?(\d\d)$/.exec(value) ?? [];
    if (sign !== undefined) into.offsetMinutes = (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
    else if (/^(Z|UTC|GMT)$/.test(value)) into.offsetMinutes = 0;
    else LAYOUT_PARSERS[part]?.[1](value, into);
  }
  const hour = into.isAfternoon === undefined ? into.hour : (into.hour % 12) + (into.isAfternoon ? 12 : 0);
  const { year, month, day, minute, second, offsetMinutes } = into;
  // Use the setters, because the Date constructor maps years below 100 to the 1900s.
  const date = new Date(0);
  if (offsetMinutes === undefined) {
    date.setFullYear(year, month - 1, day);
    date.setHours(hour, minute, 0, 0);
  } else {
    date.setUTCFullYear(year, month - 1, day);
    date.setUTCHours(hour, minute - offsetMinutes, 0, 0);
  }
  return date.getTime() + Math.round(second * 1000);
}
