import type { Schema, Status } from "../api";
import { events as chinese } from "../chinese/events";
import { nameOf } from "../cluster";
import { Panel, Table } from "../components/basics";
import { inChinese, ServerText } from "../components/servertext";
import { dateTime, duration, exact } from "../format";
import { t, term } from "../i18n";

type ClusterEvent = Schema["ClusterEvent"];

/** Lists the events that belong to no change of master, newest first. The log has them in order of arrival. */
export function OtherEvents({ status, events }: { status: Status; events: ClusterEvent[] }) {
  return (
    <Panel title={t("otherEvents")}>
      <Table
        cards
        rows={events.toReversed().sort((a, b) => Date.parse(b.at) - Date.parse(a.at))}
        keyOf={(e) => e.id}
        columns={[
          { title: t("time"), kind: "tight", cell: (e) => dateTime(e.at) },
          { title: t("member"), kind: "tight", cell: (e) => nameOf(status, e.node) },
          { title: t("event"), kind: "tight", heads: true, cell: (e) => eventName(e) },
          { title: t("details"), cell: (e) => <EventDetails status={status} event={e} /> },
        ]}
      />
    </Panel>
  );
}

export const eventName = (e: ClusterEvent) => (e.cause === "joined" ? term("cause", e.cause) : term("event", e.kind));

export function EventDetails({ status, event: e }: { status: Status; event: ClusterEvent }) {
  if (e.evidence) return <Evidence evidence={e.evidence} />;
  const figures = figuresOf(status, e);
  // The reason of this kind is only the address, which the figures contain.
  if (figures && (!e.reason || e.kind === "virtual_ip_acquired")) return <>{figures}</>;
  const sentence = inChinese(chinese, e.kind);
  const cause = ["ended", "returned"].includes(e.kind) && e.cause ? term("cause", e.cause) : undefined;
  return (
    <>
      {figures && <p>{figures}</p>}
      <ServerText text={e.reason} translation={sentence && cause ? t("because", sentence, cause) : sentence} />
    </>
  );
}

/** Shows what a node has found out about its failure. */
export function Evidence({ evidence: e }: { evidence: NonNullable<ClusterEvent["evidence"]> }) {
  return (
    <>
      {e.signal && <p>{e.out_of_memory ? t("endedByKernel") : t("endedBySignal", e.signal)}</p>}
      {e.overload && <p>{t("wasOverloaded", e.overload)}</p>}
      {e.suspects?.map((s) => (
        <p key={s.account + s.statement}>
          {t(s.proof ? "causedCrash" : "wasRunning", s.account, duration(s.took_ns / 1e9))} <code>{s.statement}</code>
        </p>
      ))}
    </>
  );
}

/** Describes an event from its fields, for the kinds that have more fields than a reason. */
function figuresOf(status: Status, e: ClusterEvent): string | undefined {
  const took = duration((e.took_ns ?? 0) / 1e9);
  switch (e.kind) {
    case "resumed":
      return t("withoutWrites", took);
    case "first_commit":
      return t("firstCommit", took);
    case "virtual_ip_acquired":
      return e.peer && e.peer !== e.node ? t("movedFrom", e.reason ?? "", nameOf(status, e.peer)) : e.reason;
    case "switchover_asked":
      return e.peer ? t("switchTarget", nameOf(status, e.peer)) : undefined;
    case "sessions_moved":
      return sessionsText(e.sessions);
    case "discarded":
      return e.discard && t("labeled", t("rolledBack"), discardText(e.discard));
    case "audited":
      return e.audit && t("auditFigures", exact(e.audit.tables), exact(e.audit.rows), took);
    case "backup_tried":
      return e.reason ? undefined : t("passedIn", took);
    case "repaired":
    case "diverged":
      return e.peer ? t("labeled", t("member"), nameOf(status, e.peer)) : undefined;
  }
  return undefined;
}

export function discardText(d: Schema["Discard"]): string {
  if (d.in_engine || d.before_ack) return t("notVerified", d.count);
  return d.count ? t("noneAcknowledged", d.count) : "0";
}

export function sessionsText(sessions?: Schema["SessionOutcomes"]): string {
  if (!sessions) return t("noneReported");
  const closed = Object.entries(sessions.closed ?? {}).map(([reason, n]) =>
    t("sessionsClosed", n, term("obstacle", reason)),
  );
  const locks = sessions.kept_locks ? [t("sessionsKeptLocks", sessions.kept_locks)] : [];
  return [t("sessionsMigrated", sessions.migrated), ...locks, ...closed].join(", ");
}

export function replaysText(sessions?: Schema["SessionOutcomes"]): string {
  if (!sessions?.replayed && !sessions?.rolled_back) return t("noneReported");
  const rolledBack = Object.entries(sessions.rolled_back ?? {}).map(([reason, n]) =>
    t("transactionsRolledBack", n, term("replayFailure", reason)),
  );
  return [t("transactionsContinued", sessions.replayed ?? 0), ...rolledBack].join(", ");
}
