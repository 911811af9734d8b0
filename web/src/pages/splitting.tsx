import type { Schema, Status } from "../api";
import { Panel, Table } from "../components/basics";
import { exact } from "../format";
import { t, term } from "../i18n";

/** The number of statements that are listed for each reason. */
const statementsPerReason = 5;

/** Shows why reads of the splitting ports have run on the master, and which statements they are. */
export function MasterReads({ status, reads }: { status: Status; reads: Schema["MasterRead"][] }) {
  if (!status.master_reads?.length) return null;
  const statementsOf = (reason: string) =>
    reads
      .filter((read) => read.reason === reason && read.statement)
      .slice(0, statementsPerReason)
      .map((read) => (
        <div key={`${read.schema} ${read.fingerprint ?? read.statement}`}>
          {exact(read.reads)} × <code title={read.statement}>{read.statement?.slice(0, 200)}</code>
        </div>
      ));
  return (
    <Panel title={t("masterReads")}>
      <Table
        cards
        rows={status.master_reads}
        keyOf={(r) => r.reason}
        columns={[
          { title: t("masterReadCause"), heads: true, cell: (r) => <b>{term("masterReadCause", r.reason)}</b> },
          { title: t("executions"), kind: "number", cell: (r) => exact(r.reads) },
          { title: t("masterReadRemedy"), cell: (r) => term("masterReadRemedy", r.reason) },
          { title: t("masterReadStatements"), cell: (r) => statementsOf(r.reason) },
        ]}
      />
    </Panel>
  );
}
