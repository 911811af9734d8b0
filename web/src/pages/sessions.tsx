import { useState } from "preact/hooks";
import { get, post, type Schema } from "../api";
import { nameOf, type PageProps, problemsOf } from "../cluster";
import { Badge, Empty, Facts, Incomplete, Live, Panel, Progress, Table } from "../components/basics";
import { Dialog, Guarded } from "../components/dialog";
import { count, duration } from "../format";
import { t, term } from "../i18n";
import { type Polled, usePoll } from "../poll";
import { LimitButton, LimitDialog } from "./rules";

type Session = Schema["ActiveSession"];

const idOf = (s: Session) => `${s.server}:${s.id}`;
const statementOf = (s: Session) => s.statement || s.normalized;
const limitable = (s: Session) => ({
  digest: s.digest ?? "",
  schema: s.schema,
  text: s.normalized || s.statement || "",
});
const isIdle = (s: Session) => s.command === "Sleep" && s.transaction_seconds === undefined && !s.blocks;

/** The polling interval grows with the number of sessions, because members then refresh the list less often. */
const interval = (list?: Schema["ActiveSessions"]) => 3000 + 2 * (list?.total ?? 0);

export const useSessions = (filter: string) =>
  usePoll((signal) => get("/v1/sessions/active", { filter }, signal), interval, filter, true);

interface SessionsProps extends PageProps {
  sessions: Polled<Schema["ActiveSessions"]>;
  filter: string;
  setFilter: (filter: string) => void;
}

export function Sessions({ status, may, sessions, filter, setFilter }: SessionsProps) {
  const [idle, setIdle] = useState(false);
  const [opened, setOpened] = useState<Session>();
  const [limited, setLimited] = useState<Session>();
  const search = (
    <input
      type="search"
      aria-label={t("filterSessions")}
      placeholder={t("filterSessions")}
      onInput={(e) => setFilter(e.currentTarget.value)}
    />
  );
  return (
    <Panel title={t("sessions")} tools={search}>
      <Live of={sessions}>
        {(data) => {
          const rows = data.sessions?.filter((s) => idle || filter || !isIdle(s)) ?? [];
          return (
            <>
              <div class="toolbar">
                <span>
                  {t("sessionCounts", count(data.total), count(data.running), count(data.waiting), rows.length)}
                </span>
                <label>
                  <input type="checkbox" checked={idle} onChange={() => setIdle(!idle)} /> {t("idleSessions")}
                </label>
              </div>
              <Incomplete reasons={data.incomplete} serious />
              {rows.length === 0 ? (
                <Empty text={t(filter ? "noMatch" : "noActiveSessions")} />
              ) : (
                <SessionTable rows={rows} may={may} onLimit={setLimited} onEnd={setOpened} />
              )}
            </>
          );
        }}
      </Live>
      {limited && <LimitDialog statement={limitable(limited)} onClose={() => setLimited(undefined)} />}
      {opened && (
        <EndSession session={opened} member={nameOf(status, opened.server)} onClose={() => setOpened(undefined)} />
      )}
    </Panel>
  );
}

/** Lists the sessions at the head of a pile-up. The dialog outlasts the pile-up, so that its result can be read. */
export function Blockers({ status, may }: Pick<PageProps, "status" | "may">) {
  const [opened, setOpened] = useState<Session>();
  return (
    <>
      {problemsOf(status).some((p) => p.name === "writes_blocked") && <BlockerList may={may} onEnd={setOpened} />}
      {opened && (
        <EndSession session={opened} member={nameOf(status, opened.server)} onClose={() => setOpened(undefined)} />
      )}
    </>
  );
}

function BlockerList(props: Omit<TableProps, "rows">) {
  const rows = useSessions("").data?.sessions?.filter((s) => s.blocks || s.suspect);
  if (!rows?.length) return null;
  return (
    <Panel title={t("blockingSessions")}>
      <SessionTable {...props} rows={rows.slice(0, 4)} />
    </Panel>
  );
}

interface TableProps extends Pick<PageProps, "may"> {
  rows: Session[];
  onLimit?: (s: Session) => void;
  onEnd: (s: Session) => void;
}

function SessionTable({ rows, may, onLimit, onEnd }: TableProps) {
  return (
    <Table
      cards
      rows={rows}
      keyOf={idOf}
      columns={[
        { title: t("session"), kind: "tight", heads: true, cell: idOf },
        { title: t("user"), kind: "tight", cell: (s) => s.user },
        { title: t("client"), kind: "tight", cell: (s) => s.client },
        { title: t("elapsed"), kind: "number", cell: (s) => duration(s.seconds) },
        { title: t("state"), kind: "tight", cell: (s) => <State session={s} /> },
        {
          title: t("statement"),
          kind: "grow",
          cell: (s) => (
            <span class="sql" title={statementOf(s)}>
              {s.summary || s.normalized_summary || statementOf(s)}
            </span>
          ),
        },
        {
          title: t("action"),
          kind: "number",
          cell: (s) =>
            !s.internal && (
              <>
                {onLimit && <LimitButton may={may} of={limitable(s)} onClick={() => onLimit(s)} />}{" "}
                <Guarded may={may} needs="operator" label={t("end")} onClick={() => onEnd(s)} />
              </>
            ),
        },
      ]}
    />
  );
}

function State({ session: s }: { session: Session }) {
  const blockers = s.blocked_by
    ?.map((id, i) => (id ? (s.blockers?.[i] ?? `${s.server}:${id}`) : t("preparedXa")))
    .join(", ");
  return (
    <>
      {!!s.blocks && <Badge tone="bad">{t("blocks", s.blocks)}</Badge>}
      {!!s.runs_on && <Badge tone="info">{t("runsOn", s.runs_on)}</Badge>}
      {s.suspect && <Badge tone="bad">{t("mayBlock")}</Badge>}{" "}
      {s.lock ? (
        <>
          <Badge tone="warn">{[term("lock", s.lock), s.object].filter(Boolean).join(": ")}</Badge>{" "}
          {blockers && t("blockedBy", blockers)}
        </>
      ) : s.progress !== undefined ? (
        <Progress label={s.state} ratio={s.progress} />
      ) : s.command !== "Sleep" ? (
        s.state || s.command
      ) : s.transaction_seconds !== undefined ? (
        t("idleInTransaction", duration(s.transaction_seconds))
      ) : (
        t("idle")
      )}
    </>
  );
}

function EndSession({ session: s, member, onClose }: { session: Session; member: string; onClose: () => void }) {
  const run = async () => {
    await post("/v1/sessions/end", { server: s.server, id: s.id });
    return t("sessionEnded", idOf(s));
  };
  return (
    <Dialog title={t("endSessionTitle", idOf(s))} onClose={onClose} action={{ label: t("endSession"), run }}>
      <p>{t("endSessionEffect")}</p>
      <Facts
        items={[
          [t("member"), member],
          [t("user"), s.user],
          [t("client"), s.client],
          [t("schema"), s.schema],
          [t("state"), <State key="state" session={s} />],
        ]}
      />
      {statementOf(s) && <pre>{statementOf(s)}</pre>}
    </Dialog>
  );
}
