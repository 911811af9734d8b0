package sqladmin

import (
	"maps"
	"testing"
)

func TestLargeTransactionsAreFoundInInnoDBStatus(t *testing.T) {
	const (
		deadlock = "LATEST DETECTED DEADLOCK\n3 lock struct(s), undo log entries 900\nMySQL thread id 1, OS thread handle 5\n"
		list     = `---TRANSACTION 10, ACTIVE 1 sec
1 lock struct(s), heap size 1128, 0 row lock(s), undo log entries 101
MySQL thread id 2, OS thread handle 5, query id 7 localhost app
INSERT INTO notes VALUES ('undo log entries 900
MySQL thread id 3, undo log entries 900
MySQL thread id 4,')
---TRANSACTION 11, ACTIVE 1 sec
1 lock struct(s), heap size 1128, 0 row lock(s), undo log entries 100
MySQL thread id 3, OS thread handle 6, query id 8 localhost app
---TRANSACTION 12, ACTIVE 1 sec
2 lock struct(s), heap size 1128, 1 row lock(s)
MySQL thread id 4, OS thread handle 7, query id 9 localhost app
`
	)
	for _, start := range []string{"\nLIST OF TRANSACTIONS FOR EACH SESSION:\n", "\n... truncated...\n"} {
		if got := transactionsAbove(deadlock+start+list, 100); !maps.Equal(got, map[uint32]bool{2: true}) {
			t.Errorf("after %q: got %v, want only connection 2", start, got)
		}
	}
}
