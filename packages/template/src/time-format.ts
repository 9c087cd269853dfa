/** The moment as the clocks of a place show it. */
interface Shown {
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

/** Go's time.Format: the layout shows how it would write 2 January 2006, 15:04:05 (pkg.go.dev/time, "Layout"). */
export function formatTime(timeMs: number, layout: string, timeZone = "UTC"): string {
  const shown = shownIn(timeMs, timeZone);
  return layout.replace(LAYOUT, (part) => partOf(part, shown));
}

function shownIn(timeMs: number, timeZone: string): Shown {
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

const two = (value: number): string => String(value).padStart(2, "0");

function partOf(part: string, { date, offsetMinutes, zone }: Shown): string {
  const [day, month, hour] = [date.getUTCDate(), date.getUTCMonth(), date.getUTCHours()];
  const dayOfYear = Math.floor((date.getTime() - Date.UTC(date.getUTCFullYear(), 0, 1)) / 86_400_000) + 1;
  const parts: Readonly<Record<string, () => string>> = {
    January: () => MONTHS[month] ?? "",
    Jan: () => (MONTHS[month] ?? "").slice(0, 3),
    Monday: () => DAYS[date.getUTCDay()] ?? "",
    Mon: () => (DAYS[date.getUTCDay()] ?? "").slice(0, 3),
    MST: () => zone,
    "2006": () => String(date.getUTCFullYear()).padStart(4, "0"),
    "06": () => two(date.getUTCFullYear() % 100),
    "01": () => two(month + 1),
    "1": () => String(month + 1),
    "02": () => two(day),
    _2: () => String(day).padStart(2),
    "2": () => String(day),
    "002": () => String(dayOfYear).padStart(3, "0"),
    __2: () => String(dayOfYear).padStart(3),
    "15": () => two(hour),
    "03": () => two(hour % 12 || 12),
    "3": () => String(hour % 12 || 12),
    "04": () => two(date.getUTCMinutes()),
    "4": () => String(date.getUTCMinutes()),
    "05": () => two(date.getUTCSeconds()),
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
  const pieces = [two(Math.floor(minutes / 60)), two(minutes % 60), "00"];
  return sign + pieces.slice(0, part.replace(/\D/g, "").length / 2).join(colon);
}

/** Nines stand for digits that are left out where they are noughts at the end. */
function fraction(part: string, milliseconds: number): string {
  const digits = String(milliseconds)
    .padStart(3, "0")
    .padEnd(part.length - 1, "0")
    .slice(0, part.length - 1);
  if (!part.includes("9")) return `${part[0]}${digits}`;
  const short = digits.replace(/0+$/, "");
  return short === "" ? "" : `${part[0]}${short}`;
}

const READ: Readonly<Record<string, readonly [pattern: string, set: (text: string, into: Read) => void]>> = {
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
interface Read {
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

/** Go's time.ParseInLocation, with this machine's time where the text names no offset; undefined for what is not as the layout says. */
export function parseTime(text: string, layout: string): number | undefined {
  const parts = [...layout.matchAll(LAYOUT)].map(([part]) => part);
  const between = layout.split(LAYOUT).map((literal) => literal.replace(/[\\.+*?()|[\]{}^$]/g, "\\$&"));
  const pattern = between.map(
    (literal, i) => literal + (i < parts.length ? `(${READ[parts[i] ?? ""]?.[0] ?? ZONE})` : ""),
  );
  const found = new RegExp(`^${pattern.join("")}$`).exec(text);
  if (!found) return undefined;
  const into: Read = { year: 0, month: 1, day: 1, hour: 0, minute: 0, second: 0 };
  for (const [i, part] of parts.entries()) {
    const value = found[i + 1] ?? "";
    const [, sign, hours, minutes] = /^([+-])(\d\d):?(\d\d)$/.exec(value) ?? [];
    if (sign !== undefined) into.offsetMinutes = (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
    else if (/^(Z|UTC|GMT)$/.test(value)) into.offsetMinutes = 0;
    else READ[part]?.[1](value, into);
  }
  const hour = into.isAfternoon === undefined ? into.hour : (into.hour % 12) + (into.isAfternoon ? 12 : 0);
  const { year, month, day, minute, second, offsetMinutes } = into;
  // Constructors take years below 100 for those of the last century.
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
