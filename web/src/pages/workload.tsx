import type { Member, Status } from "../api";
import { membersOf } from "../cluster";
import { Stat } from "../components/basics";
import { count, duration } from "../format";
import { t } from "../i18n";

const sum = (list: number[]) => list.reduce((a, b) => a + b, 0);

/** Shows whether statements finish. */
export function Workload({ status }: { status: Status }) {
  const members = membersOf(status).filter((m) => m.alive && m.load?.statements);
  const latency = Math.max(0, ...members.map((m) => m.load?.statements?.latency_ms ?? 0));
  const servers = members.flatMap((m) => m.load?.sessions ?? []);
  const ages = servers.flatMap((s) => s.oldest_transaction_seconds ?? []);
  const blocked = members.some((m) => m.problems?.some((p) => p.name === "writes_blocked"));
  const known = (text: string) => (servers.length ? text : "–");
  return (
    <>
      <Stat
        label={t("statementLatency")}
        value={latency ? duration(latency / 1000) : "–"}
        note={t(latency ? "slowestMember" : "noneFinished")}
      />
      <Errors members={members} />
      <Stat
        label={t("waitingSessions")}
        value={known(count(sum(servers.map((s) => s.waiting))))}
        note={known(t("othersRunning", count(sum(servers.map((s) => s.running)))))}
        tone={blocked ? "bad" : "plain"}
      />
      <Stat
        label={t("oldestTransaction")}
        value={ages.length ? duration(Math.max(...ages)) : "–"}
        note={known(t("historyOf", count(Math.max(0, ...servers.map((s) => s.history_length)))))}
      />
    </>
  );
}

function Errors({ members }: { members: Member[] }) {
  const byCode = new Map<number, number>();
  for (const e of members.flatMap((m) => m.statement_errors ?? []))
    byCode.set(e.code, e.count + (byCode.get(e.code) ?? 0));
  const frequent = [...byCode].filter(([code]) => code).sort((a, b) => b[1] - a[1]);
  return (
    <Stat
      label={t("recentErrors")}
      value={members.length ? count(sum([...byCode.values()])) : "–"}
      note={frequent
        .slice(0, 2)
        .map(([code, n]) => t("errorCount", String(code), count(n)))
        .join(" · ")}
    />
  );
}
