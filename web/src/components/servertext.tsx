// Text that a node has written. It is English and can quote users' data, so it is never parsed or rewritten.
import { language, t } from "../i18n";

/** Returns the entry of a Chinese table, if the console is in Chinese. A later release can send unknown keys. */
export const inChinese = <T,>(table: Record<string, T>, key: string): T | undefined =>
  language === "zh-CN" && Object.hasOwn(table, key) ? table[key] : undefined;

/** Offers the node's own text beside a translation, which lacks its names, figures and error messages. */
export function Original({ lines }: { lines: (string | undefined)[] }) {
  const shown = lines.filter(Boolean);
  if (!shown.length) return null;
  return (
    <details class="original">
      <summary>{t("original")}</summary>
      {shown.map((line) => (
        <p key={line} lang="en">
          {line}
        </p>
      ))}
    </details>
  );
}

/** Shows the translation of a node's text, or the text itself if there is no translation. */
export function ServerText({ text, translation }: { text?: string; translation?: string }) {
  if (!translation) return <span lang="en">{text}</span>;
  return (
    <>
      {translation}
      <Original lines={[text]} />
    </>
  );
}
