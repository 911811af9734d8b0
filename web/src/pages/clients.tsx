import type { ComponentChildren } from "preact";
import type { Member, Schema, Status } from "../api";
import { membersOf, nameOf, type Tone } from "../cluster";
import { Badge, Facts, Panel, Table } from "../components/basics";
import { exact } from "../format";
import { t, term } from "../i18n";

/** Shows where applications connect, and whether new clients can connect through each member. */
export function Clients({ status }: { status: Status }) {
  const members = membersOf(status);
  const cell = (show: (path: Schema["ClientPath"]) => ComponentChildren) => (m: Member) =>
    m.alive && m.clients ? show(m.clients) : t("unknown");
  return (
    <Panel title={t("clientAccess")}>
      <Facts
        items={[
          [t("virtualIp"), virtualIpOf(status)],
          ...(["rw", "ro", "split"] as const).map((port): [string, ComponentChildren] => {
            const list = addressesOf(status, port);
            return [term("portAddress", port), list.length ? <code>{list.join(", ")}</code> : undefined];
          }),
        ]}
      />
      <Table
        cards
        rows={members}
        keyOf={(m) => m.id}
        columns={[
          { title: t("member"), kind: "tight", heads: true, cell: (m) => <b>{m.name}</b> },
          { title: t("portTests"), cell: cell((path) => <Ports tests={path.ports ?? []} />) },
          { title: t("connectionsAndLimit"), cell: cell((path) => <Usages of={path.connections ?? []} />) },
          { title: t("logins"), kind: "number", cell: cell((path) => exact(path.logins)) },
          { title: t("failedLogins"), cell: cell((path) => <FailedLogins of={path.failed_logins ?? []} />) },
        ]}
      />
      <p class="footnote">{t("clientsNote")}</p>
    </Panel>
  );
}

function virtualIpOf(status: Status) {
  if (!status.virtual_ip) return t("noVirtualIp");
  const { address, holder } = status.virtual_ip;
  return (
    <>
      <code>{address}</code>{" "}
      <Badge tone={holder ? "info" : "bad"}>{holder ? t("heldBy", nameOf(status, holder)) : t("noHolder")}</Badge>
    </>
  );
}

/** Returns the addresses of one port that applications should use: the virtual IP, or else all members. */
function addressesOf(status: Status, port: "rw" | "ro" | "split"): string[] {
  const own = membersOf(status)
    .filter((m) => m.role !== "witness")
    .flatMap((m) => {
      const split = m.clients?.ports?.find((test) => test.port === "split")?.address;
      return { rw: m.rw_addr, ro: m.ro_addr, split }[port] || [];
    });
  const ip = status.virtual_ip?.address;
  if (!ip) return own;
  const host = ip.includes(":") ? `[${ip}]` : ip;
  return [...new Set(own.map((address) => host + address.slice(address.lastIndexOf(":"))))];
}

const portTones: Record<string, Tone> = { ok: "good", waiting: "warn", failing: "bad" };

function Ports({ tests }: { tests: Schema["PortTest"][] }) {
  return (
    <span class="items">
      {tests.map((test) => (
        <Badge key={test.port} tone={portTones[test.state] ?? "plain"}>
          {t(
            "labeled",
            term("port", test.port),
            test.cause ? term("login", test.cause) : term("portState", test.state),
          )}
        </Badge>
      ))}
    </span>
  );
}

/** The share of a limit from which its use is highlighted. */
const nearLimit = 0.8;

function Usages({ of }: { of: Schema["Usage"][] }) {
  return (
    <span class="items">
      {of.map(({ name, used, limit }) => {
        const tone = !limit || used < limit * nearLimit ? "plain" : used < limit ? "warn" : "bad";
        return (
          <Badge key={name} tone={tone}>
            {term("port", name)} {exact(used)} / {limit ? exact(limit) : "–"}
          </Badge>
        );
      })}
    </span>
  );
}

function FailedLogins({ of }: { of: Schema["FailedLogins"][] }) {
  if (!of.length) return <>0</>;
  return (
    <span class="items">
      {of.map((f) => (
        <Badge key={f.cause} tone={f.by_client ? "warn" : "bad"}>
          {t("labeled", term("login", f.cause), exact(f.count))}
        </Badge>
      ))}
    </span>
  );
}
