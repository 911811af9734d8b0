import { useMemo, useState } from "preact/hooks";
import { get, type Schema } from "../api";
import type { PageProps } from "../cluster";
import { Badge, Empty, Incomplete, Live, Panel, Table } from "../components/basics";
import { Chart, colors, Swatch } from "../components/chart";
import { intervalOf, type Range, RangePicker } from "../components/range";
import { count, duration, percent } from "../format";
import { t } from "../i18n";
import { usePoll } from "../poll";
import { linkTo, selectedStatement, shortDigest, summarized } from "../statements";
import { LimitButton, LimitDialog, Rules } from "./rules";
import { LastDeadlock, StillRunning } from "./running";
import { Blockers, Sessions, useSessions } from "./sessions";
import { MasterReads } from "./splitting";
import { StatementPage } from "./statement";

type Stats = Schema["StatementStats"];

const mean = (s: Stats) => s.seconds / s.executions;
const orders = {
  totalTime: (s: Stats) => s.seconds,
  meanTime: mean,
  executions: (s: Stats) => s.executions,
  rowsExamined: (s: Stats) => s.rows_examined,
  errors: (s: Stats) => s.errors,
};
type Order = keyof typeof orders;

/** The number of statements that are listed initially. */
const firstRows = 8;
/** The number of statements that get their own color in the chart. */
const colored = colors - 1;

export function Queries(props: PageProps) {
  const [range, setRange] = useState<Range>({ last: "5m" });
  const selected = selectedStatement(location.hash);
  if (selected) return <StatementPage key={location.hash} {...props} {...{ selected, range, setRange }} />;
  return <Lists {...props} {...{ range, setRange }} />;
}

function Lists({ range, setRange, ...props }: PageProps & { range: Range; setRange: (range: Range) => void }) {
  const top = usePoll((signal) => get("/v1/top", range, signal), intervalOf(range, 10_000), range);
  const [limited, setLimited] = useState<Stats>();
  const [filter, setFilter] = useState("");
  const sessions = useSessions(filter);
  return (
    <>
      <Blockers {...props} />
      <StillRunning sessions={sessions.data?.sessions ?? []} />
      <Panel title={t("topSql")} tools={<RangePicker range={range} onChange={setRange} />}>
        <Live of={top}>{(data) => <TopSql may={props.may} top={data} onSelect={setRange} onLimit={setLimited} />}</Live>
      </Panel>
      <MasterReads status={props.status} reads={top.data?.master_reads ?? []} />
      <Rules may={props.may} revision={limited} />
      <Sessions {...props} {...{ sessions, filter, setFilter }} />
      {sessions.data?.last_deadlock && <LastDeadlock deadlock={sessions.data.last_deadlock} />}
      {limited && <LimitDialog statement={limited} onClose={() => setLimited(undefined)} />}
    </>
  );
}

interface TopProps extends Pick<PageProps, "may"> {
  top: Schema["TopSQL"];
  onSelect: (r: Range) => void;
  onLimit: (s: Stats) => void;
}

function TopSql({ may, top, onSelect, onLimit }: TopProps) {
  const [system, setSystem] = useState(false);
  const [order, setOrder] = useState<Order>("totalTime");
  const [all, setAll] = useState(false);
  const list = top.statements?.filter((s) => system || !s.system) ?? [];
  const rows = list.toSorted((a, b) => orders[order](b) - orders[order](a));
  const total = list.reduce((sum, s) => sum + s.seconds, 0) || 1;
  return (
    <>
      <TimeChart top={top} list={list} onSelect={onSelect} />
      <div class="toolbar">
        <label>
          {t("sortBy")}{" "}
          <select value={order} onChange={(e) => setOrder(e.currentTarget.value as Order)}>
            {(Object.keys(orders) as Order[]).map((key) => (
              <option key={key} value={key}>
                {t(key)}
              </option>
            ))}
          </select>
        </label>
        <label>
          <input type="checkbox" checked={system} onChange={() => setSystem(!system)} /> {t("systemStatements")}
        </label>
        {rows.length > firstRows && (
          <label>
            <input type="checkbox" checked={all} onChange={() => setAll(!all)} /> {t("showAll", rows.length)}
          </label>
        )}
      </div>
      {rows.length === 0 ? (
        <Empty text={t("noStatements")} />
      ) : (
        <Table
          cards
          rows={all ? rows : rows.slice(0, firstRows)}
          keyOf={(s) => `${s.schema} ${s.digest} ${s.system}`}
          columns={[
            { title: t("digest"), kind: "tight", cell: (s) => <code>{shortDigest(s)}</code> },
            {
              title: t("statement"),
              kind: "grow",
              heads: true,
              cell: (s) => (
                <a class="sql" href={s.digest ? linkTo(s) : undefined}>
                  <Swatch color={Math.min(list.indexOf(s), colored)} />
                  {summarized(s)}
                </a>
              ),
            },
            { title: t("share"), kind: "number", cell: (s) => percent(s.seconds / total) },
            { title: t("totalTime"), kind: "number", cell: (s) => duration(s.seconds) },
            { title: t("executions"), kind: "number", cell: (s) => count(s.executions) },
            { title: t("meanTime"), kind: "number", cell: (s) => duration(mean(s)) },
            { title: t("errors"), kind: "number", cell: (s) => count(s.errors) },
            {
              title: t("rowsExamined"),
              kind: "number",
              cell: (s) => (
                <>
                  {s.full_scans > 0 && s.rows_examined / s.executions > 100 && (
                    <Badge tone="warn">{t("fullScan")}</Badge>
                  )}{" "}
                  {count(s.rows_examined)}
                </>
              ),
            },
            { title: t("schema"), kind: "tight", cell: (s) => s.schema },
            {
              title: t("action"),
              kind: "number",
              cell: (s) => <LimitButton may={may} of={s} onClick={() => onLimit(s)} />,
            },
          ]}
        />
      )}
      <Incomplete reasons={top.incomplete} serious={rows.length === 0} />
    </>
  );
}

function TimeChart({ top, list, onSelect }: { top: Schema["TopSQL"]; list: Stats[]; onSelect: (r: Range) => void }) {
  const [from, step] = [Date.parse(top.from), top.step_seconds * 1000];
  const times = useMemo(
    () => Array.from({ length: (Date.parse(top.to) - from) / step + 1 }, (_, i) => from + i * step),
    [top, list.length],
  );
  const lines = Array.from({ length: colors }, (_, color) => {
    const group = list.slice(color, color < colored ? color + 1 : undefined);
    return { label: "", color, values: times.map((_, i) => group.reduce((sum, s) => sum + (s.series?.[i] ?? 0), 0)) };
  });
  const label = t("timePerStep", duration(top.step_seconds));
  return (
    <>
      <p class="muted">{label}</p>
      <Chart stacked {...{ label, times, lines, onSelect }} format={duration} least={0.01} />
    </>
  );
}
