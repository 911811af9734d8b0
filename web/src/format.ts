import { t } from "./i18n";

const digits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export const exact = (n: number) => whole.format(n);

export function count(n: number): string {
  if (n >= 1e5) return compact.format(n);
  return n >= 100 ? whole.format(n) : digits.format(Math.round(n * 100) / 100);
}

export function duration(seconds: number): string {
  if (seconds === 0) return "0 s";
  if (seconds < 0.001) return `${digits.format(seconds * 1e6)} µs`;
  if (seconds < 1) return `${digits.format(seconds * 1000)} ms`;
  if (seconds < 600) return `${digits.format(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${(seconds / 3600).toFixed(1)} h` : `${(seconds / 86_400).toFixed(1)} d`;
}

export function bytes(n: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${digits.format(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export const percent = (ratio: number) => `${Math.round(ratio * 100)}%`;

/** Escapes invisible characters. Line breaks, tabs and the joiners within emoji are kept, except in a name. */
export const visible = (text: string, isName = false) =>
  text.replace(/[\p{Cc}\p{Cf}]/gu, (c) =>
    !isName && "\n\t\u200d".includes(c) ? c : `\\u{${c.codePointAt(0)?.toString(16)}}`,
  );

/** Formats a time in the browser's time zone, as an input of type datetime-local expects it. */
export function localInput(time: string | number): string {
  const date = new Date(time);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

export const dateTime = (time: string | number) => localInput(time).replace("T", " ");
export const clock = (time: string | number) => localInput(time).slice(11);

const offset = new Intl.DateTimeFormat("en", { timeZoneName: "shortOffset" });

/** Names the browser's time zone by its current offset, such as GMT+8. */
export const timeZone = () => offset.format().replace(/.* /, "");

export const secondsBetween = (from: string, to: string) => Math.max(0, (Date.parse(to) - Date.parse(from)) / 1000);

const ageUnits = [
  { name: "ageSeconds", seconds: 1, below: 60 },
  { name: "ageMinutes", seconds: 60, below: 120 },
  { name: "ageHours", seconds: 3600, below: 48 },
] as const;

/** Formats an age as a whole number of seconds, minutes, hours or days. */
export function age(seconds: number): string {
  const unit = ageUnits.find((u) => Math.round(seconds / u.seconds) < u.below);
  return t(unit?.name ?? "ageDays", Math.max(1, Math.round(seconds / (unit?.seconds ?? 86_400))));
}

/** Formats how long ago a time was. Pass a node's time as "now", because the browser's clock may differ. */
export const ago = (time: string, now: string) => t("ago", age(secondsBetween(time, now)));

/** Quotes text, if necessary, so that a shell reads it as one word. */
export const shellWord = (text: string) => (/^[\w./:@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
