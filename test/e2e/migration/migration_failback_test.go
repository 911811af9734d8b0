package migration

import (
	"strings"

	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// afterCutOver holds statements that an application and its deployment scripts run on the cluster
// after the cut-over. MySQL 5.7 supports all of them.
var afterCutOver = []string{
	"CREATE TABLE plain.later (id INT PRIMARY KEY, words VARCHAR(20), doc JSON) CHARSET utf8mb4 COLLATE utf8mb4_bin",
	"INSERT INTO plain.later VALUES (1, '👍', JSON_OBJECT('price', 19.90)), (2, NULL, '[]')",
	"ALTER TABLE plain.later ADD n INT DEFAULT 7, ADD KEY (words)",
	"UPDATE plain.later SET doc = JSON_SET(doc, '$.more', 1), n = 8",
	"INSERT INTO plain.beats (client, said) VALUES (1, 'é'), (2, 'ü')",
	"UPDATE plain.beats SET client = client + 1",
	"DELETE FROM plain.beats ORDER BY id LIMIT 1",
}

// failBack reverses the migration. It makes the former source server a replica of the cluster, and
// writes on the cluster. It then moves the writes back to the source server. The argument lists the
// scheduled events that the source server had before the cut-over.
func (m *migration) failBack(events inventory.Inventory) {
	for _, statement := range afterCutOver[:2] {
		m.execOnCluster(statement)
	}
	if m.from.cluster != nil {
		m.mustRun(m.from.cluster.Run(m.ctx, "standby", "rejoin", "--source", moverUser+"@"+m.to.Nodes[0].RW))
	} else {
		m.startFailback()
	}
	for _, statement := range afterCutOver[2:] {
		m.execOnCluster(statement)
	}
	m.load.changeRows(m.admin, m.load.portable)
	written := m.ledger.awaitWrite(m.to.Nodes[0].RW)
	relax := m.ledger.hurry()
	if m.from.cluster != nil {
		m.mustRun(m.to.Run(m.ctx, "read-only", "on"))
		testenv.EventuallyNil(m.t, "the former primary cluster to catch up", m.ledger.has(m.from.own, written))
		m.mustRun(m.from.cluster.Run(m.ctx, "import", "finish"))
	} else {
		m.mustRun(m.to.Run(m.ctx, "import", "failback", "finish", "--source", authorUser+"@"+m.from.addr))
	}
	m.ledger.awaitWrite(m.from.addr)
	relax()
	m.requireEqual("the events after the failback", events, m.from.own, inventory.Events)
	m.requireSameData("after the failback", written)
	m.ledger.verify(m.from.own, events["event scheduler"] == "ON", 2)
}

// startFailback runs 'phxsql import failback start'. It retries with --accept if the command is refused
// because the source server has committed transactions since the cut-over. Even a read-only server
// logs some harmless transactions: FLUSH statements, and the emptying of a MEMORY table after a
// restart. Using --accept hides no real change, because the test compares the data after the
// failback.
func (m *migration) startFailback() {
	args := []string{"import", "failback", "start", "--source", authorUser + "@" + m.from.addr}
	out, err := m.to.Run(m.ctx, args...)
	if err != nil && strings.Contains(err.Error(), "has committed transactions since the cut-over") {
		out, err = m.to.Run(m.ctx, append(args, "--accept", "source_changes")...)
	}
	m.mustRun(out, err)
}

func (m *migration) execOnCluster(statement string) {
	m.t.Helper()
	if _, err := m.admin.ExecContext(m.ctx, statement); err != nil {
		m.t.Fatalf("%s: %v", statement, err)
	}
}

func (m *migration) mustRun(out string, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatalf("%v\n%s", err, out)
	}
}
