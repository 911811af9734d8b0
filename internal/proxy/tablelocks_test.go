package proxy

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestOnlyGrantedTableLocksCount(t *testing.T) {
	for _, c := range []struct {
		held     bool
		text     string
		response protocol.Summary
		holds    bool
	}{
		{false, "LOCK TABLES t WRITE", protocol.Summary{Results: 1}, true},
		{false, "DO 1; LOCK TABLES t WRITE", protocol.Summary{Results: 1, Code: wire.CodeNoSuchTable}, false},
		{false, "LOCK TABLES t WRITE; SELEC; UNLOCK TABLES", protocol.Summary{Results: 1, Code: wire.CodeSyntax}, true},
		{true, "LOCK TABLES t WRITE", protocol.Summary{Code: wire.CodeLockWaitTimeout}, false},
		{true, "LOCK TABLES t WRITE NOW", protocol.Summary{Code: wire.CodeSyntax}, true},
		{true, "LOCK TABLES t READ", protocol.Summary{Results: 1}, false},
	} {
		s := tableLockState{holds: true, held: c.held, change: changeOfTableLocks(rewrite.ScriptOf(c.text, sqltext.Mode{}))}
		if s.leavesNone(c.response) == c.holds {
			t.Errorf("wrong result for %+v", c)
		}
	}
}
