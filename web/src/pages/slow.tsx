import { useMemo, useState } from "preact/hooks";
import { type Schema, type Status, slowQueries } from "../api";
import { nameOf, type PageProps } from "../cluster";
import { Badge, Command, Empty, Facts, Field, Incomplete, Live, onFields, Panel, Table } from "../components/basics";
import { Dialog } from "../components/dialog";
import { intervalOf, type Range, RangePicker } from "../components/range";
import { count, dateTime, duration, exact } from "../format";
import { t } from "../i18n";
import { usePoll } from "../poll";

type Entry = Schema["ClientRecord"];

/** The number of entries that the page requests. */
const limit = 200;
/** The errors of a statement that was killed or has timed out. */
const interruptions = [1317, 3024];

/** The orders of the list, with their request parameters. */
const views = { slowLatest: {}, slowLongest: { slowest: "true" }, slowGrouped: { group: "true" } };
type View = keyof typeof views;

const textOf = (e: Entry) => e.statement || e.normalized || "?";
const serverOf = (status: Status, e: Entry) => (e.server ? nameOf(status, e.server) : "");

export function SlowQueries({ status }: PageProps) {
  const [range, setRange] = useState<Range>({ last: "1h" });
  const [filter, setFilter] = useState({ search: "", schema: "", user: "", min_time: "" });
  const [view, setView] = useState<View>("slowLatest");
  const [group, setGroup] = useState<Entry>();
  const [opened, setOpened] = useState<Entry>();
  const query = useMemo(() => {
    const selected: Record<string, string> = group
      ? { digest: group.digest ?? "", schema: group.schema ?? "", slowest: "true" }
      : views[view];
    return { ...range, ...filter, ...selected, limit: String(limit) };
  }, [range, filter, view, group]);
  const readsAll = view !== "slowLatest" || filter.search || filter.schema;
  const log = usePoll((signal) => slowQueries(query, signal), intervalOf(range, readsAll ? 30_000 : 5000), query);
  const apply = onFields((field) =>
    setFilter({
      search: field("search"),
      schema: field("schema"),
      user: field("user"),
      min_time: field("seconds") && `${Number(field("seconds"))}s`,
    }),
  );
  return (
    <Panel title={t("slowLog")} tools={<RangePicker range={range} onChange={setRange} />}>
      <form class="fields" onSubmit={apply}>
        <Field label={t("slowContains")}>
          <input name="search" type="search" />
        </Field>
        <Field label={t("schema")}>
          <input name="schema" />
        </Field>
        <Field label={t("user")}>
          <input name="user" />
        </Field>
        <Field label={t("slowAtLeast")}>
          <input name="seconds" type="number" min={0} max={1_000_000} step={0.001} />
        </Field>
        <button type="submit">{t("apply")}</button>
      </form>
      <div class="toolbar">
        {group ? (
          <button type="button" onClick={() => setGroup(undefined)}>
            {t("slowAllGroups")}
          </button>
        ) : (
          <label>
            {t("sortBy")}{" "}
            <select value={view} onChange={(e) => setView(e.currentTarget.value as View)}>
              {(Object.keys(views) as View[]).map((key) => (
                <option key={key} value={key}>
                  {t(key)}
                </option>
              ))}
            </select>
          </label>
        )}
      </div>
      <Live of={log}>
        {({ entries, incomplete }) => (
          <>
            <Incomplete reasons={incomplete} serious />
            {entries[0]?.event === "group" ? (
              <Groups groups={entries} onOpen={setGroup} />
            ) : (
              <Entries
                status={status}
                entries={view === "slowLatest" ? entries.toReversed() : entries}
                onOpen={setOpened}
              />
            )}
            {entries.length === limit && (
              <>
                <p class="footnote">{t("slowLimited", limit)}</p>
                <Command text="phxsql slow-log --limit 0" />
              </>
            )}
          </>
        )}
      </Live>
      <p class="footnote">{t("slowThreshold")}</p>
      {opened && <Details status={status} entry={opened} onClose={() => setOpened(undefined)} />}
    </Panel>
  );
}

function Entries({ status, entries, onOpen }: { status: Status; entries: Entry[]; onOpen: (e: Entry) => void }) {
  if (entries.length === 0) return <Empty text={t("slowNone")} />;
  return (
    <Table
      cards
      rows={entries}
      keyOf={(e) => `${e.time} ${e.node} ${e.session}`}
      columns={[
        { title: t("time"), kind: "tight", cell: (e) => dateTime(e.time) },
        {
          title: t("statement"),
          kind: "grow",
          heads: true,
          cell: (e) => (
            <button type="button" class="sql" onClick={() => onOpen(e)}>
              {e.normalized_summary || textOf(e).slice(0, 300)}
            </button>
          ),
        },
        {
          title: t("slowTook"),
          kind: "number",
          cell: (e) => (
            <>
              <Outcome entry={e} /> {duration(e.seconds ?? 0)}
            </>
          ),
        },
        { title: t("rowsSent"), kind: "number", cell: (e) => count(e.rows_sent ?? 0) },
        { title: t("user"), kind: "tight", cell: (e) => e.user },
        { title: t("client"), kind: "tight", cell: (e) => e.client },
        { title: t("member"), kind: "tight", cell: (e) => serverOf(status, e) },
      ]}
    />
  );
}

function Groups({ groups, onOpen }: { groups: Entry[]; onOpen: (g: Entry) => void }) {
  return (
    <Table
      cards
      rows={groups}
      keyOf={(g) => `${g.digest} ${g.schema}`}
      columns={[
        {
          title: t("statement"),
          kind: "grow",
          heads: true,
          cell: (g) => (
            <button type="button" class="sql" onClick={() => onOpen(g)}>
              {g.normalized_summary || g.normalized?.slice(0, 300) || "?"}
            </button>
          ),
        },
        { title: t("schema"), kind: "tight", cell: (g) => g.schema },
        { title: t("executions"), kind: "number", cell: (g) => count(g.count ?? 0) },
        { title: t("totalTime"), kind: "number", cell: (g) => duration(g.total_seconds ?? 0) },
        { title: t("meanTime"), kind: "number", cell: (g) => duration((g.total_seconds ?? 0) / (g.count ?? 1)) },
        { title: t("slowLongest"), kind: "number", cell: (g) => duration(g.seconds ?? 0) },
      ]}
    />
  );
}

function Outcome({ entry: { code, outcome } }: { entry: Entry }) {
  if (outcome === "unknown") return <Badge tone="warn">{t("slowSessionEnded")}</Badge>;
  if (!code) return null;
  return <Badge tone="warn">{interruptions.includes(code) ? t("slowInterrupted") : t("slowError", code)}</Badge>;
}

function Details({ status, entry: e, onClose }: { status: Status; entry: Entry; onClose: () => void }) {
  return (
    <Dialog title={t("statement")} onClose={onClose}>
      <pre>{textOf(e)}</pre>
      <Facts
        items={[
          [t("time"), dateTime(e.time)],
          [t("slowTook"), duration(e.seconds ?? 0)],
          [t("rowsSent"), exact(e.rows_sent ?? 0)],
          [t("rowsAffected"), exact(e.rows_affected ?? 0)],
          [t("user"), e.user],
          [t("client"), e.client],
          [t("schema"), e.schema],
          [t("session"), e.session],
          [t("member"), serverOf(status, e)],
        ]}
      />
    </Dialog>
  );
}
