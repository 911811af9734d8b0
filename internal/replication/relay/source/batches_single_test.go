package source

import (
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// checkLongTransactions sends transactions of up to a thousand generated statements, one at a time,
// to a follower that keeps up. Each is a batch of its own. The follower must get the master's rows,
// and open far fewer tables than there are statements.
func (b *batchRig) checkLongTransactions() {
	w := batchWriter{rng: b.rng, uniform: true}
	for _, length := range []int{2, 4, 8, 30, 100, 300, 1000} {
		var statements []string
		for range length / 2 {
			statements = append(statements, w.change())
			if b.rng.IntN(2) == 0 {
				statements = append(statements, w.reinsert()...)
			}
		}
		b.commitAlone(statements)
		b.compare()
	}

	const updates = 600 // more than maxPacked
	statements := []string{"REPLACE INTO plain VALUES (1, 0, '')"}
	for range updates {
		statements = append(statements, "UPDATE plain SET k = k + 1 WHERE id = 1")
	}
	before := b.tablesOpened()
	b.commitAlone(statements)
	if opened := b.tablesOpened() - before; opened > updates/4 {
		b.t.Errorf("the follower has opened %d tables for %d statements", opened, updates)
	}
	b.compare()
}

// checkBlockedApplier checks that single transactions reach the relay log while the applier is
// blocked and a caller waits for it. A promotion relies on that.
func (b *batchRig) checkBlockedApplier() {
	release := b.lock("LOCK TABLES b.plain READ")
	defer b.follower.Batches.Ledger().AddWaiter()()
	for range 100 {
		b.master.mustSession(slices.Concat([]string{"BEGIN"}, slices.Repeat([]string{"UPDATE b.plain SET k = k + 1 WHERE id = 1"}, 4), []string{"COMMIT"})...)
		b.drain()
		testenv.Eventually(b.t, "the log has been sent", func() bool { return b.source.Stats().Through >= b.log.Chosen() })
	}
	release()
	b.compare()
}

// commitAlone runs the statements as one transaction, without those that violate a constraint, and
// waits until the follower has applied it.
func (b *batchRig) commitAlone(statements []string) {
	const duplicate, noParent = 1062, 1452
	tx, err := b.master.DB.BeginTx(b.ctx, nil)
	must(b.t, err)
	for _, q := range append([]string{"USE b", "INSERT INTO marks VALUES ()"}, statements...) {
		if _, err := tx.ExecContext(b.ctx, q); err != nil && !wire.HasCode(err, duplicate, noParent) {
			b.t.Fatalf("%s: %v", q, err)
		}
	}
	must(b.t, tx.Commit())
	b.catchUp()
}

func (b *batchRig) tablesOpened() int {
	n, err := strconv.Atoi(b.one("SELECT CAST(SUM(variable_value) AS UNSIGNED) FROM performance_schema.global_status " +
		"WHERE variable_name IN ('Table_open_cache_hits', 'Table_open_cache_misses')"))
	must(b.t, err)
	return n
}
