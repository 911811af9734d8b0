import { useState } from "preact/hooks";
import { ApiError, get, type Schema } from "../api";
import type { Tone } from "../cluster";
import { Badge, Command, Empty, Facts, Incomplete, Live, Panel, Table } from "../components/basics";
import { Dialog } from "../components/dialog";
import { count, dateTime, duration, exact, visible } from "../format";
import { t, term } from "../i18n";
import { usePoll } from "../poll";

type Report = Schema["RehearsalReport"];
type Statement = Schema["RehearsedStatement"];

/** The number of statements that the list shows at first, and adds on request. */
const pageSize = 50;

const keyOf = (s: Statement) => `${s.digest} ${s.schema}`;
const toneOf = (verdict: string): Tone => (verdict === "passed" ? "good" : verdict === "differs" ? "bad" : "warn");
const ratioOf = (s: Statement) => (s.time_ratio ? `${s.time_ratio.toFixed(1)}×` : "");
const aspectsOf = (s: Statement) => [...new Set(s.gaps?.map((g) => term("rehearsalAspect", g.what)))].join(", ");

/** Never rounds a part to nothing or to the whole. */
function shareOf(part: number, whole: number): string {
  const percent = (100 * part) / Math.max(whole, 1);
  if (part > 0 && percent < 0.1) return "<0.1%";
  return part < whole && percent > 99.9 ? ">99.9%" : `${percent.toFixed(1)}%`;
}

/** Returns null if no member has a rehearsal. */
const latest = (signal: AbortSignal) =>
  get("/v1/rehearsal", {}, signal).catch((error) =>
    error instanceof ApiError && error.problem.name === "no_rehearsal" ? null : Promise.reject(error),
  );

export function Rehearsal() {
  const rehearsal = usePoll(latest, 5000);
  return (
    <Live of={rehearsal}>
      {(r) =>
        r ? (
          <>
            <Summary rehearsal={r} />
            <Findings check={r.check} />
            <Variables report={r.report} />
            <Statements report={r.report} />
            <Coverage report={r.report} />
          </>
        ) : (
          <Panel title={t("rehearsalLatest")}>
            <Empty text={t("rehearsalNone")}>
              <Command text="phxsql engine rehearse" />
            </Empty>
          </Panel>
        )
      }
    </Live>
  );
}

function Summary({ rehearsal: r }: { rehearsal: Schema["Rehearsal"] }) {
  const { different, total } = r.report;
  const trouble = r.failure || r.interrupted || r.stalled;
  return (
    <Panel
      title={t("rehearsalLatest")}
      tools={<Badge tone={toneOf(r.verdict)}>{term("rehearsalVerdict", r.verdict)}</Badge>}
    >
      {trouble && (
        <p class={r.failure ? "notice bad" : "notice warn"} lang="en">
          {visible(trouble)}
        </p>
      )}
      <Incomplete reasons={r.incomplete} serious />
      {r.report.open?.map((reason) => (
        <p key={reason} class="notice warn" lang="en">
          {visible(reason)}
        </p>
      ))}
      <Facts
        items={[
          [t("rehearsalPhase"), [term("rehearsalPhase", r.phase), r.progress].filter(Boolean).join(" · ")],
          [t("member"), r.host],
          [t("time"), `${dateTime(r.began)} – ${r.ended ? dateTime(r.ended) : ""}`],
          [t("baseline"), [r.report.baseline_version, r.source].filter(Boolean).join(" · ")],
          [t("candidate"), r.report.candidate_version ?? r.check?.release],
          [t("rehearsalDifferent"), t("shareOf", exact(different.statements), exact(total.statements))],
        ]}
      />
    </Panel>
  );
}

/** Shows what the check of the candidate has found before any statement was compared. */
function Findings({ check }: { check?: Schema["EngineCheck"] }) {
  const rows = [
    ...(check?.cluster?.findings ?? []).filter((f) => f.new),
    ...(check?.cluster?.notes ?? []).map((f) => ({ ...f, name: `note ${f.name}`, summary: `note: ${f.summary}` })),
    ...(check?.probes ?? [])
      .filter((p) => p.verdict === "unexpected")
      .map((p) => ({ name: p.name, summary: p.summary, remedy: "", affected: [] })),
  ];
  if (rows.length === 0) return null;
  return (
    <Panel title={t("rehearsalFindings")}>
      {rows.map((f) => (
        <div key={f.name} class="notice warn" lang="en">
          <strong>{f.summary}</strong>
          <p>{visible(f.affected?.join(", ") ?? "", true)}</p>
          <p>{f.remedy}</p>
        </div>
      ))}
    </Panel>
  );
}

function Variables({ report: { variables = [] } }: { report: Report }) {
  if (variables.length === 0) return null;
  return (
    <Panel title={t("rehearsalVariables")}>
      <Table
        cards
        rows={variables}
        keyOf={(v) => v.name}
        columns={[
          { title: t("rehearsalVariable"), heads: true, cell: (v) => v.name },
          { title: t("baseline"), cell: (v) => visible(v.baseline) },
          { title: t("candidate"), cell: (v) => visible(v.candidate) },
        ]}
      />
    </Panel>
  );
}

function Statements({ report: { statements = [], omitted = 0 } }: { report: Report }) {
  const [shown, setShown] = useState(pageSize);
  const [opened, setOpened] = useState<Statement>();
  if (statements.length === 0) return null;
  return (
    <Panel title={t("rehearsalStatements")}>
      <Table
        cards
        rows={statements.slice(0, shown)}
        keyOf={keyOf}
        columns={[
          {
            title: t("statement"),
            kind: "grow",
            heads: true,
            cell: (s) => (
              <button type="button" class="sql" onClick={() => setOpened(s)}>
                {visible(s.text.slice(0, 300))}
              </button>
            ),
          },
          { title: t("rehearsalDifferences"), kind: "tight", cell: (s) => <Kinds statement={s} /> },
          { title: t("rehearsalDepth"), kind: "tight", cell: (s) => term("rehearsalDepth", s.depth) },
          { title: t("rehearsalGaps"), kind: "tight", cell: aspectsOf },
          { title: t("rehearsalRatio"), kind: "number", cell: ratioOf },
          { title: t("executions"), kind: "number", cell: (s) => count(s.executions) },
        ]}
      />
      {shown < statements.length ? (
        <button type="button" onClick={() => setShown(shown + pageSize)}>
          {t("rehearsalMore")}
        </button>
      ) : (
        omitted > 0 && <p class="footnote">{t("rehearsalOmitted", exact(omitted))}</p>
      )}
      {opened && <Details statement={opened} onClose={() => setOpened(undefined)} />}
    </Panel>
  );
}

function Kinds({ statement: s }: { statement: Statement }) {
  return (
    <span class="items">
      {s.differences?.map((d) => (
        <Badge key={d.kind} tone={d.kind === "warning" ? "warn" : "bad"}>
          {term("rehearsalKind", d.kind)}
        </Badge>
      ))}
      {s.other_plan && <Badge tone="info">{t("rehearsalOtherPlan")}</Badge>}
      {s.gaps?.some((g) => g.open) && <Badge tone="warn">{t("rehearsalOpen")}</Badge>}
    </span>
  );
}

function Details({ statement: s, onClose }: { statement: Statement; onClose: () => void }) {
  const seconds = (n?: number) => (n ? duration(n) : "");
  return (
    <Dialog title={t("statement")} onClose={onClose}>
      <pre>{visible(s.text)}</pre>
      <Facts
        items={[
          [t("schema"), visible(s.schema ?? "", true)],
          [t("rehearsalDepth"), term("rehearsalDepth", s.depth)],
          [t("rehearsalWhy"), s.gaps ? "" : s.reason],
          [t("baseline"), seconds(s.baseline_seconds)],
          [t("candidate"), seconds(s.candidate_seconds)],
          [t("rehearsalRatio"), ratioOf(s)],
        ]}
      />
      {s.differences?.map((d) => (
        <Difference key={d.kind} title={term("rehearsalKind", d.kind)} difference={d} />
      ))}
      {s.other_plan && <Difference title={t("rehearsalOtherPlan")} difference={s.other_plan} />}
      {s.gaps && <h3>{t("rehearsalGaps")}</h3>}
      {s.gaps?.map((g) => (
        <p key={`${g.what} ${g.why} ${g.open}`}>
          <Badge tone={g.open ? "warn" : "info"}>{term("rehearsalAspect", g.what)}</Badge>{" "}
          <span lang="en">{visible(g.why)}</span>
        </p>
      ))}
    </Dialog>
  );
}

function Difference({ title, difference: d }: { title: string; difference: Schema["RehearsalDifference"] }) {
  return (
    <>
      <h3>{title}</h3>
      <p lang="en">{visible(d.summary)}</p>
      <Facts
        items={[
          [t("baseline"), visible(d.baseline ?? "")],
          [t("candidate"), visible(d.candidate ?? "")],
          [t("user"), visible(d.user ?? "", true)],
        ]}
      />
      <div>{d.sample ? <Command text={d.sample} /> : <p class="footnote">{t("sampleHidden")}</p>}</div>
    </>
  );
}

function Coverage({ report: { coverage = [], total } }: { report: Report }) {
  if (coverage.length === 0) return null;
  return (
    <Panel title={t("rehearsalCoverage")}>
      <Table
        cards
        rows={coverage}
        keyOf={(c) => `${c.depth} ${c.reason}`}
        columns={[
          { title: t("rehearsalDepth"), kind: "tight", heads: true, cell: (c) => term("rehearsalDepth", c.depth) },
          { title: t("executions"), kind: "number", cell: (c) => shareOf(c.executions, total.executions) },
          {
            title: t("rehearsalStatements"),
            kind: "number",
            cell: (c) => `${exact(c.statements)} (${shareOf(c.statements, total.statements)})`,
          },
          { title: t("rehearsalWhy"), cell: (c) => <span lang="en">{c.reason}</span> },
        ]}
      />
    </Panel>
  );
}
