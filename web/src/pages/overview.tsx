import { get, type Member, type Schema, type Status } from "../api";
import {
  backupOf,
  epochOf,
  lagOf,
  masterOf,
  membersOf,
  nameOf,
  noticesOf,
  type PageProps,
  problemsOf,
  toleranceOf,
  toneOf,
} from "../cluster";
import { Badge, Facts, Panel, Stat } from "../components/basics";
import { age, ago, bytes, count, duration, exact, percent, secondsBetween } from "../format";
import { t, term } from "../i18n";
import { usePoll } from "../poll";
import { Clients } from "./clients";
import { LoadCharts } from "./load";
import { Findings } from "./problems";
import { Blockers } from "./sessions";
import { Workload } from "./workload";

export function Overview({ status, may }: PageProps) {
  const why = usePoll((signal) => get("/v1/why", {}, signal), 15_000, epochOf(status), true);
  const changes = why.data?.accounts?.filter((change) => change.old);
  return (
    <>
      <div class="stats">
        <Tolerance status={status} />
        <FailoverTime status={status} />
        <BackupAge status={status} />
        <LastChange status={status} changes={changes} />
        <Workload status={status} />
      </div>
      <Findings status={status} title={t("problems")} tone="warn" findings={problemsOf(status)} />
      <Blockers status={status} may={may} />
      <Findings status={status} title={t("notices")} tone="plain" findings={noticesOf(status)} />
      <Panel title={t("topology")} tools={status.read_only && <Badge tone="warn">{t("readOnlyMode")}</Badge>}>
        <Topology status={status} />
      </Panel>
      <Clients status={status} />
      <LoadCharts status={status} changes={changes} />
    </>
  );
}

function Tolerance({ status }: { status: Status }) {
  const { failures, up, voters } = toleranceOf(status);
  if (status.cut_off) {
    return <Stat label={t("tolerance")} value="–" note={partitionNote(status, status.cut_off)} tone="bad" />;
  }
  return (
    <Stat
      label={t("tolerance")}
      value={String(failures)}
      note={t("votersUp", up, voters)}
      tone={failures ? "plain" : "warn"}
    />
  );
}

/** Says whom a partitioned node can reach. It cannot know which members are serving. */
function partitionNote(status: Status, { leader, hears, other_voters }: NonNullable<Status["cut_off"]>): string {
  if (leader) return t("leaderUnreachable", nameOf(status, leader));
  const votes = membersOf(status).some((m) => m.id === status.self && m.role !== "learner") ? 1 : 0;
  const voters = other_voters + votes;
  return t("quorumNeeds", (hears?.length ?? 0) + votes, voters, Math.floor(voters / 2) + 1);
}

/** Says what the cluster waits for. */
function outageNote(status: Status, outage: Schema["Outage"]): string {
  const m = membersOf(status).find((m) => m.id === (outage.leader ?? outage.lease_holder));
  if (!m) return t("electing");
  if (!m.alive) return t("leaseExpiring", m.name);
  return t(m.state === "promoting" ? "beingPromoted" : "holdsLease", m.name);
}

function FailoverTime({ status }: { status: Status }) {
  const { failover, outage } = status;
  if (outage) {
    return (
      <Stat
        label={t("outage")}
        value={outage.seconds === undefined ? "–" : duration(outage.seconds)}
        note={outageNote(status, outage)}
        tone="bad"
      />
    );
  }
  if (!failover?.estimate) {
    return <Stat label={t("failoverTime")} value="–" note={failover && term("delay", failover.cause)} tone="warn" />;
  }
  const { seconds, complete } = failover.estimate;
  const note =
    failover.cause === "none" ? t("nextMaster", nameOf(status, failover.member ?? 0)) : term("delay", failover.cause);
  return (
    <Stat
      label={t("failoverTime")}
      value={(complete ? "" : "≥ ") + duration(seconds)}
      note={note}
      tone={complete ? "plain" : "warn"}
    />
  );
}

function BackupAge({ status }: { status: Status }) {
  const backup = backupOf(status);
  if (!backup && status.cut_off) return <Stat label={t("backupAge")} value="–" note={t("unknown")} />;
  const wrong = (backup?.unrestorable || backup?.trial?.wrong) && t("backupDefect");
  if (!backup?.at) {
    return (
      <Stat label={t("backupAge")} value="–" note={wrong || t(backup ? "firstBackup" : "noBackups")} tone="warn" />
    );
  }
  const tried = backup.trial?.good ? t("trialPassed", ago(backup.trial.good, status.time)) : t("noTrial");
  const value = age(secondsBetween(backup.at, status.time));
  return <Stat label={t("backupAge")} value={value} note={wrong || tried} tone={wrong ? "bad" : "plain"} />;
}

function LastChange({ status, changes }: { status: Status; changes?: Schema["MasterChange"][] }) {
  const last = changes?.at(-1);
  if (!last) return <Stat label={t("lastChange")} value="–" note={changes && t("noChange")} />;
  return (
    <Stat
      label={t("lastChange")}
      value={ago(last.at, status.time)}
      note={t("withoutWrites", duration(last.took_ns / 1e9))}
    />
  );
}

function Topology({ status }: { status: Status }) {
  const master = masterOf(status);
  const source = membersOf(status).find((m) => m.alive && m.follow?.leading)?.follow?.source;
  return (
    <div class="topology">
      {master ? (
        <Node status={status} member={master} />
      ) : (
        <div class="node vacant">
          {source ? t("replicatingFrom", source) : t(status.cut_off ? "masterUnknown" : "noMaster")}
        </div>
      )}
      <span class={master || source ? "trunk flowing" : "trunk"}>Paxos</span>
      <ul>
        {membersOf(status).map(
          (m) =>
            m !== master && (
              <li key={m.id}>
                <Node status={status} member={m} />
              </li>
            ),
        )}
      </ul>
    </div>
  );
}

/** Shows one member. The figures of an unreachable member are out of date, so they are hidden. */
function Node({ status, member: m }: { status: Status; member: Member }) {
  const reads = status.read_shares?.find((s) => s.id === m.id);
  const hasServer = m.alive && m.role !== "witness";
  const used = m.load?.resources;
  return (
    <article class={`node ${toneOf(m)}`} aria-label={m.name}>
      <header>
        <h3>{m.name}</h3>
        <Badge tone={m.master ? "info" : toneOf(m)}>{term("state", m.state)}</Badge>
        {m.role === "learner" && <Badge tone="plain">{term("role", m.role)}</Badge>}
        {status.virtual_ip?.holder === m.id && <Badge tone="info">{t("virtualIp")}</Badge>}
        <span class="muted" title={m.version}>
          {versions(m)}
        </span>
      </header>
      <Facts
        items={[
          [t("address"), m.role === "witness" ? m.peer_addr : m.rw_addr],
          [t("zone"), m.zone],
          [t("lag"), hasServer && !m.master ? lagOf(m) : undefined],
          [t("queriesPerSecond"), hasServer && m.load ? count(Math.round(m.load.queries_per_second)) : undefined],
          [t("connections"), hasServer ? connectionsOf(m) : undefined],
          [t("cpu"), hasServer ? shareOf(used?.cpus, used?.cpu_limit, cores) : undefined],
          [t("machineLoad"), hasServer ? machineLoadOf(used) : undefined],
          [t("memory"), hasServer ? shareOf(used?.memory_bytes, used?.memory_limit_bytes, bytes) : undefined],
          [t("readShare"), hasServer && reads ? percent(reads.share) : undefined],
          [t("lastSeen"), m.alive || m.heard_seconds < 0 ? undefined : t("ago", age(m.heard_seconds))],
        ]}
      />
    </article>
  );
}

/** Formats the sessions in a member's mysqld and their limit. */
function connectionsOf(m: Member): string | undefined {
  const usage = m.clients?.connections?.find((u) => u.name === "server");
  return usage?.limit ? `${exact(usage.used)} / ${exact(usage.limit)}` : m.load && count(m.load.connections);
}

const cores = (n: number) => t(n === 1 ? "oneCore" : "cores", count(n));

/** Formats the load average of a member's machine, which includes other programs. */
function machineLoadOf(r?: Schema["Resources"]) {
  if (r?.machine_load === undefined || !r.machine_cpus) return undefined;
  const text = t("loadOn", r.machine_load.toFixed(1), cores(r.machine_cpus));
  return r.machine_load >= 4 * r.machine_cpus ? <Badge tone="warn">{text}</Badge> : text;
}

/** Formats the use of a resource as a percentage of its limit. */
const shareOf = (used: number | undefined, limit: number | undefined, format: (n: number) => string) =>
  used === undefined || !limit ? t("unknown") : t("shareOf", percent(used / limit), format(limit));

/** Formats a member's versions. A development build's timestamp is omitted, because its commit identifies it. */
function versions(m: Member): string {
  const engine = m.role !== "witness" && m.engine.version && `MySQL ${m.engine.version}`;
  return [engine, m.version && `PhxSQL ${m.version.replace(/\+\d+\./, "+")}`].filter(Boolean).join(" · ");
}
