package source

import (
	"bufio"
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

type ledgerOnly struct {
	Batches
	ledger batch.Ledger
}

func (b *ledgerOnly) Ledger() *batch.Ledger { return &b.ledger }

// Under heavy load, the Source delays transactions to merge them into a batch. The delay is longer
// while the CPUs are saturated. It ends as soon as another goroutine starts to wait for the replica
// to catch up.
func TestBatchingDelayGrowsWhileCPUsAreSaturated(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		busy                         bool
		saturatedFor, waiterAt, want time.Duration
	}{
		"few transactions":        {false, never, never, 0},
		"idle CPUs":               {true, 0, never, gatherTime},
		"saturated CPUs":          {true, never, never, maxGatherTime},
		"a caller begins to wait": {true, never, gatherTime * 3 / 2, gatherTime * 3 / 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, batches := time.Now(), &ledgerOnly{}
			d := &dump{ctx: t.Context(), s: &Source{o: Options{Batches: batches, Saturated: func() bool { return time.Since(began) < c.saturatedFor }}}}
			if c.busy {
				d.batcher.due = began.Add(time.Second)
			}
			defer time.AfterFunc(c.waiterAt, func() { batches.ledger.AddWaiter() }).Stop()
			d.gatherMore()
			if time.Since(began) != c.want {
				t.Errorf("%s: gathered for %v, want %v", name, time.Since(began), c.want)
			}
		})
	}
}

// One check that finds short run queues does not shorten the delay, but several in a row do.
func TestBatchingDelayOutlastsBriefIdlePeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := []bool{true, false, false, true}
		saturated := func() (is bool) {
			if len(checks) > 0 {
				is, checks = checks[0], checks[1:]
			}
			return is
		}
		d := &dump{ctx: t.Context(), s: &Source{o: Options{Batches: &ledgerOnly{}, Saturated: saturated}}}
		d.batcher.due = time.Now().Add(time.Hour)
		for i, want := range []time.Duration{maxGatherTime, (saturationMemory + 1) * gatherTime, gatherTime} {
			began := time.Now()
			d.gatherMore()
			if time.Since(began) != want {
				t.Errorf("batch %d: gathered for %v, want %v", i, time.Since(began), want)
			}
		}
	})
}

// A dump that reads one definition after another gathers transactions, but sends none. Without heartbeats,
// the replica would reconnect, and the next dump would begin again.
func TestHeartbeatsContinueWhileTransactionsAreGathered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent bytes.Buffer
		d := &dump{ctx: t.Context(), s: &Source{}, sent: &gtid.Set{}, period: 2 * time.Second, lastSent: time.Now(), spatial: spatialGuard{ctx: t.Context()}}
		d.out.packets.W = bufio.NewWriter(&sent)
		d.s.o.ServerVersion = testRelease
		d.buildFilters()
		for n := range int64(100) {
			must(t, d.whileIdle(func(ctx context.Context) error { return retry.Sleep(ctx, 100*time.Millisecond) }))
			must(t, d.finishTxn(&entry.Txn{GTID: gtid.GTID{GNO: n + 1}}))
		}
		if beats := bytes.Count(sent.Bytes(), []byte("chosen.")); beats < 4 {
			t.Errorf("%d heartbeats in 10 s", beats)
		}
	})
}

// A concurrent ALTER TABLE can block the applier until the dump delivers the master's decision.
// The dump must then wait neither for a row of the batch table, nor for a restart of replication.
func TestDumpDoesNotWaitForBatchesDuringConcurrentAlter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		batches := &ledgerOnly{}
		d := &dump{ctx: ctx, s: &Source{o: Options{Batches: batches, Alters: noticeRecorder(nil)}, renewAfter: 1}}
		d.batcher.stream = batches.ledger.Attach(&gtid.Set{})
		for n, ok := int64(1), true; ok; n += 2 {
			all, label := &gtid.Set{}, gtid.GTID{GNO: n + 1}
			all.AddInterval(label.Source, gtid.Interval{First: n, Last: n + 1})
			var err error
			_, ok, err = batchOutput{d}.Reserve(label, all)
			must(t, err)
		}
		must(t, d.renewWhenDue())
	})
}
