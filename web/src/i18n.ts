import { messages, terms } from "./messages";

export type Language = "en" | "zh-CN";

export let language: Language = (localStorage.getItem("language") ?? navigator.language).startsWith("zh")
  ? "zh-CN"
  : "en";
document.documentElement.lang = language;

/** Switches the language and saves the choice. The caller must render the page again. */
export function setLanguage(to: Language): void {
  language = to;
  document.documentElement.lang = to;
  localStorage.setItem("language", to);
}

const pick = (texts: readonly [string, string]) => texts[language === "en" ? 0 : 1];

/** Translates a message, and replaces {0}, {1} and so on with the arguments. */
export function t(key: keyof typeof messages, ...args: (string | number)[]): string {
  return pick(messages[key]).replace(/\{(\d)\}/g, (_, i) => String(args[Number(i)]));
}

/** Translates a value from the API. Unknown values, which later releases can add, are shown untranslated. */
export function term(group: keyof typeof terms, value: string): string {
  const texts = Object.hasOwn(terms[group], value) ? terms[group][value] : undefined;
  return texts ? pick(texts) : value.replaceAll("_", " ");
}
