import type { Schema } from "../api";
import { Badge, Panel, Table } from "../components/basics";
import { count, dateTime, duration } from "../format";
import { t } from "../i18n";

type Session = Schema["ActiveSession"];

/** The process list counts whole seconds, and can show 1 for a statement that has just begun. */
const minSeconds = 2;
const maxRows = 5;

const keyOf = (s: Session) => (s.digest ? `${s.schema} ${s.digest}` : `${s.server}:${s.id}`);

/** Groups the unfinished statements by digest, as 'phxsql top' does. */
export function StillRunning({ sessions }: { sessions: Session[] }) {
  const groups = new Map<string, { oldest: Session; sessions: number; seconds: number }>();
  for (const s of sessions.toSorted((a, b) => b.seconds - a.seconds)) {
    if (s.internal || s.seconds < minSeconds || !["Query", "Execute"].includes(s.command)) continue;
    const group = groups.get(keyOf(s)) ?? { oldest: s, sessions: 0, seconds: 0 };
    group.sessions++;
    group.seconds += s.seconds;
    groups.set(keyOf(s), group);
  }
  if (!groups.size) return null;
  return (
    <Panel title={t("stillRunning")}>
      <Table
        cards
        rows={[...groups.values()].sort((a, b) => b.seconds - a.seconds).slice(0, maxRows)}
        keyOf={(g) => keyOf(g.oldest)}
        columns={[
          {
            title: t("statement"),
            kind: "grow",
            heads: true,
            cell: ({ oldest: s }) => <span class="sql">{s.normalized_summary || s.normalized || s.statement}</span>,
          },
          { title: t("sessions"), kind: "number", cell: (g) => count(g.sessions) },
          { title: t("totalTime"), kind: "number", cell: (g) => duration(g.seconds) },
          { title: t("longestRunning"), kind: "number", cell: (g) => duration(g.oldest.seconds) },
          { title: t("schema"), kind: "tight", cell: (g) => g.oldest.schema },
        ]}
      />
    </Panel>
  );
}

export function LastDeadlock({ deadlock: d }: { deadlock: Schema["Deadlock"] }) {
  return (
    <Panel title={t("lastDeadlock")} tools={<span class="muted">{dateTime(d.time)}</span>}>
      <Table
        cards
        rows={d.transactions ?? []}
        keyOf={(x) => String(x.connection)}
        columns={[
          { title: t("session"), kind: "tight", heads: true, cell: (x) => `${d.member}:${x.connection}` },
          {
            title: t("statement"),
            kind: "grow",
            cell: (x) => (
              <span class="sql" title={x.statement}>
                {x.statement}
              </span>
            ),
          },
          {
            title: t("state"),
            kind: "tight",
            cell: (x) => x.rolled_back && <Badge tone="warn">{t("deadlockVictim")}</Badge>,
          },
        ]}
      />
    </Panel>
  );
}
