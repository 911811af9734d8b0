package proxy

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

func TestPreparedShowGrantsNamesReplicationSlave(t *testing.T) {
	n := startNodes(t)
	n.exec(t, "GRANT "+rewrite.ReadPrivilege+" ON *.* TO blank@localhost")
	defer n.exec(t, "REVOKE "+rewrite.ReadPrivilege+" ON *.* FROM blank@localhost")
	db := openDB(t, n.all[1].rw, "blank", nil)
	db.SetMaxOpenConns(1)
	stmt, err := db.Prepare("SHOW GRANTS")
	if err != nil {
		t.Fatal(err)
	}
	defer stmt.Close()
	rows, err := stmt.Query()
	if err != nil {
		t.Fatal(err)
	}
	var all, row, level, code, warning string
	for rows.Next() && rows.Scan(&row) == nil {
		all += row + "\n"
	}
	if err := rows.Err(); err != nil || !strings.Contains(all, "GRANT REPLICATION SLAVE ON") {
		t.Errorf("%s%v", all, err)
	}
	if err := db.QueryRow("SHOW WARNINGS").Scan(&level, &code, &warning); err != nil || warning != rewrite.ShownGrantWarning {
		t.Errorf("warning %q, %v", warning, err)
	}
}
