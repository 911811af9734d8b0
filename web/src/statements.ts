// Formats the statements of top SQL, and links to their pages.
import type { Schema } from "./api";
import { t } from "./i18n";

export type Selected = { digest: string; schema: string };

/** Removes the spaces and quotes that MySQL's digest text adds to a statement. */
export function readable(s: Pick<Schema["StatementStats"], "digest" | "text" | "truncated">): string {
  if (!s.digest) return t("otherStatements");
  const text = s.text.replace(
    /`((?:[^`]|``)*)`| \. | ([,)])|(\() /g,
    (all, name?: string, close?: string, open?: string) => {
      if (name !== undefined) return /^[a-z_]\w*$/i.test(name) ? name : all;
      return close ?? open ?? ".";
    },
  );
  return s.truncated ? `${text}…` : text;
}

/** Like readable, for a line of a list: it omits long lists of columns. */
export const summarized = (s: Schema["StatementStats"]) =>
  readable(s.summary ? { digest: s.digest, text: s.summary } : s);

/** Returns as much of a digest as 'phxsql top' shows. */
export const shortDigest = (s: { digest: string }) => s.digest.slice(0, 8);

/** For the API, the database "-" means that there is no default database. */
export const linkTo = ({ digest, schema }: Selected) =>
  `#queries?${new URLSearchParams({ digest, schema: schema || "-" })}`;

/** The inverse of linkTo. */
export function selectedStatement(hash: string): Selected | undefined {
  const query = new URLSearchParams(hash.split("?")[1]);
  const digest = query.get("digest");
  return digest ? { digest, schema: query.get("schema") ?? "" } : undefined;
}
