// Values that the console derives from the cluster status.
import type { Member, Schema, Status } from "./api";
import { duration } from "./format";
import { t } from "./i18n";

export type Tone = "good" | "warn" | "bad" | "info" | "plain";

/** The props that every page receives. */
export interface PageProps {
  status: Status;
  /** Reports whether the signed-in user has the given role or a higher role. */
  may: (role: "operator" | "admin") => boolean;
}

export const membersOf = (status: Status) => status.members ?? [];
export const masterOf = (status: Status) => membersOf(status).find((m) => m.master);
export const nameOf = (status: Status, id: number) => membersOf(status).find((m) => m.id === id)?.name || `#${id}`;
export const epochOf = (status: Status) => masterOf(status)?.epoch ?? 0;

const serves = (m: Member) => ["master", "follower", "witness"].includes(m.state);

/** Formats a member's replication lag. The lag is unknown if the member cannot reach a leader. */
export const lagOf = (m: Member) => (m.lease.holder ? duration(m.lag_seconds) : t("unknown"));

export function toneOf(m: Member): Tone {
  if (!m.alive || m.state === "faulty") return "bad";
  return serves(m) && !m.problems?.length ? "good" : "warn";
}

/** A problem or notice, with the members that report it. It has none if it concerns the whole cluster. */
export interface Finding extends Readonly<Schema["Problem"]> {
  members: string[];
  /** The name is the state of a member that is not serving, and not the name of a problem. */
  isState?: boolean;
}

/** Merges the findings that several members report in the same words. */
function merged(findings: Finding[]): Finding[] {
  const byText = new Map<string, Finding>();
  for (const f of findings) {
    const key = JSON.stringify([f.name, f.reason, f.hint]);
    byText.set(key, { ...f, members: [...(byText.get(key)?.members ?? []), ...f.members] });
  }
  return [...byText.values()];
}

/** Lists the problems of the cluster and its members. A member that is not serving always gets an entry. */
export function problemsOf(status: Status): Finding[] {
  const ofMembers = membersOf(status).flatMap((m) => {
    const notServing = { name: m.state, reason: t("notServing"), isState: true };
    const own = m.problems?.length || serves(m) ? (m.problems ?? []) : [notServing];
    return own.map((problem) => ({ ...problem, members: [m.name] }));
  });
  return [...(status.problems ?? []).map((problem) => ({ ...problem, members: [] })), ...merged(ofMembers)];
}

/** Lists the notices of the reachable members. Notices do not affect the verdict. */
export const noticesOf = (status: Status): Finding[] =>
  merged(
    membersOf(status).flatMap((m) => (m.alive ? (m.notices ?? []) : []).map((n) => ({ ...n, members: [m.name] }))),
  );

export function verdictOf(status: Status): { tone: Tone; text: string } {
  if (!status.cluster) return { tone: "warn", text: t("blankNode") };
  if (status.cut_off) return { tone: "bad", text: t(status.cut_off.leader ? "partitioned" : "noQuorum") };
  if (status.outage && !masterOf(status)) return { tone: "bad", text: t("noMaster") };
  return problemsOf(status).length ? { tone: "warn", text: t("degraded") } : { tone: "good", text: t("healthy") };
}

/** Counts how many more members can fail, in the worst case, while a quorum and a master candidate remain. */
export function toleranceOf(status: Status): { failures: number; up: number; voters: number } {
  const voters = membersOf(status).filter((m) => m.role !== "learner");
  const up = voters.filter(serves);
  const spareVotes = up.length - (Math.floor(voters.length / 2) + 1);
  const spareMasters = up.filter((m) => m.role === "voter").length - 1;
  const blocked = status.cut_off || (status.failover && !status.failover.estimate);
  return {
    failures: blocked ? 0 : Math.max(0, Math.min(spareVotes, spareMasters)),
    up: up.length,
    voters: voters.length,
  };
}

/** The backup status of the live member that sends backups. */
export const backupOf = (status: Status) => membersOf(status).find((m) => m.alive && m.backup)?.backup;
