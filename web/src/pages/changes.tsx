import { useEffect, useState } from "preact/hooks";
import { type ApiError, asApiError, findChanges, post, type Schema } from "../api";
import type { PageProps } from "../cluster";
import { Empty, Failure, Field, onFields, Panel } from "../components/basics";
import { Dialog } from "../components/dialog";
import { RowChanges } from "../components/rows";
import { dateTime, exact } from "../format";
import { t, term } from "../i18n";

type Change = Schema["LogChange"];
type Query = Record<string, string | string[]>;

/** A search keeps the newest maxTransactions transactions, and the first maxRows changes of each. */
const maxTransactions = 50;
const maxRows = 5;

interface Transaction {
  first: Change;
  changes: Change[];
  total: number;
}

interface Found {
  transactions: Transaction[];
  /** Parts of the log that could not be searched. */
  notes: string[];
  total: number;
  running: boolean;
  error?: ApiError;
}

function collect(found: Found, change: Change): void {
  if (change.kind === "note" || change.kind === "warning") {
    if (found.notes.length < maxRows) found.notes.push(change.text ?? "");
    return;
  }
  const newest = found.transactions[0];
  if (newest && newest.first.gtid === change.gtid) {
    if (newest.total++ < maxRows) newest.changes.push(change);
    return;
  }
  found.total++;
  found.transactions = [
    { first: change, changes: [change], total: 1 },
    ...found.transactions.slice(0, maxTransactions - 1),
  ];
}

function useSearch(query?: Query): Found | undefined {
  const [shown, setShown] = useState<Found>();
  useEffect(() => {
    if (!query) return setShown(undefined);
    const ended = new AbortController();
    const found: Found = { transactions: [], notes: [], total: 0, running: true };
    const show = () => ended.signal.aborted || setShown({ ...found });
    const timer = setInterval(show, 500);
    show();
    (async () => {
      try {
        for await (const change of findChanges(query, ended.signal)) collect(found, change);
      } catch (error) {
        found.error = asApiError(error);
      }
      clearInterval(timer);
      found.running = false;
      show();
    })();
    return () => ended.abort();
  }, [query]);
  return shown;
}

export function Changes({ may }: Pick<PageProps, "may">) {
  const [query, setQuery] = useState<Query>();
  const [undoing, setUndoing] = useState<string>();
  const found = useSearch(query);
  if (!may("admin")) {
    return (
      <Panel title={t("rowChanges")}>
        <Empty text={t("rowsNeedRole")} />
      </Panel>
    );
  }
  const utc = (local: string) => local && new Date(local).toISOString();
  const search = onFields((f) =>
    setQuery({ table: f("table"), key: f("key").split(/ and (?=[^ =]+=)/i), from: utc(f("from")), to: utc(f("to")) }),
  );
  return (
    <Panel title={t("rowChanges")}>
      <form class="fields" onSubmit={search}>
        <Field label={t("table")}>
          <input name="table" placeholder="shop.orders" required />
        </Field>
        <Field label={t("key")}>
          <input name="key" placeholder={t("keyExample")} />
        </Field>
        <Field label={t("from")}>
          <input name="from" type="datetime-local" step={1} />
        </Field>
        <Field label={t("to")}>
          <input name="to" type="datetime-local" step={1} />
        </Field>
        <button type="submit" class="primary">
          {t("search")}
        </button>
        {found?.running && (
          <button type="button" onClick={() => setQuery(undefined)}>
            {t("cancel")}
          </button>
        )}
      </form>
      {found ? <Results found={found} onUndo={setUndoing} /> : <Empty text={t("searchHint")} />}
      {undoing && <Undo gtids={undoing} onClose={() => setUndoing(undefined)} />}
    </Panel>
  );
}

function Results({ found, onUndo }: { found: Found; onUndo: (gtid?: string) => void }) {
  return (
    <>
      {found.error && <Failure problem={found.error.problem} />}
      {found.notes.map((note) => (
        <p key={note} class="notice warn">
          {note}
        </p>
      ))}
      <output class="muted">
        {found.running
          ? t("searching", exact(found.total))
          : found.total
            ? t("found", exact(found.total), found.transactions.length)
            : !found.error && t("nothingFound")}
      </output>
      {found.transactions.map(({ first, changes, total }) => (
        <article key={first.gtid} class="transaction">
          <header>
            <b>{first.committed && dateTime(first.committed)}</b>
            <code class="muted">{first.gtid}</code>
            {first.author && <bdi>{t("changedBy", first.author.user, first.author.client)}</bdi>}
            {changes.some((change) => change.table) && (
              <button type="button" onClick={() => onUndo(first.gtid)}>
                {t("previewUndo")}
              </button>
            )}
          </header>
          <RowChanges steps={changes.map((change) => ({ change }))} />
          {total > changes.length && <p class="footnote">{t("moreChanges", exact(total - changes.length))}</p>}
        </article>
      ))}
    </>
  );
}

const resolutions = ["partial", "overwrite"] as const;

function Undo({ gtids, onClose }: { gtids: string; onClose: () => void }) {
  const [resolution, setResolution] = useState<(typeof resolutions)[number]>();
  const [state, setState] = useState<{ preview?: Schema["UndoResult"]; error?: ApiError; busy?: boolean }>({});
  const request = { gtids, partial: resolution === "partial", overwrite: resolution === "overwrite" };
  const [conflicts, setConflicts] = useState(0);

  useEffect(() => {
    let current = true;
    setState({ busy: true });
    post("/v1/undo", request).then(
      (preview) => {
        if (current) setState({ preview });
        if (!resolution) setConflicts(preview.changed);
      },
      (error) => current && setState({ error: asApiError(error) }),
    );
    return () => {
      current = false;
    };
  }, [gtids, resolution]);

  const { preview, error, busy } = state;
  const run = async () => t("undone", exact((await post("/v1/undo", { ...request, commit: true })).rows));
  const disabled = !preview?.rows || (conflicts > 0 && !resolution);
  return (
    <Dialog title={t("undoTitle")} onClose={onClose} action={{ label: t("undo"), disabled, run }}>
      <code class="muted">{gtids}</code>
      {error && <Failure problem={error.problem} />}
      {busy && <Empty text={t("previewing")} />}
      {preview && <p>{preview.already_reverted ? t("alreadyReverted") : t("undoEffect", exact(preview.rows))}</p>}
      {conflicts > 0 && (
        <fieldset class="notice warn" aria-label={t("conflicts", exact(conflicts))} disabled={busy}>
          <strong>{t("conflicts", exact(conflicts))}</strong>
          {resolutions.map((value) => (
            <label key={value}>
              <input
                type="radio"
                name="resolution"
                checked={resolution === value}
                onChange={() => setResolution(value)}
              />{" "}
              {term("resolution", value)}
            </label>
          ))}
        </fieldset>
      )}
      <RowChanges steps={preview?.steps?.slice(0, maxRows) ?? []} />
    </Dialog>
  );
}
