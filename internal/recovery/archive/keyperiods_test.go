package archive

import (
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Release 1.2.0 wrote this archive across a change of the key, and listed these periods for it.
func TestKeyPeriodsOfRelease12AreReadable(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a := copyTestArchive(t, dir, "key-change-1.2.0", "LBS4CINYPMYPOIZE")
	v := inventory(t, a)
	periods, err := v.KeyPeriods(ctx)
	must(err)
	if len(periods) != 2 {
		t.Fatalf("the periods are %v", periods)
	}

	const layout = "15:04:05.000"
	for n, want := range []struct {
		key, from, to string
		last          paxos.Instance // one second before the period ends
	}{
		{"old.key", "03:38:30.522", "03:38:42.039", 26}, // 27 is the transaction at which the second period begins
		{"new.key", "03:38:41.794", "03:38:52.632", 28},
	} {
		key, err := ReadKeys(dir + "/" + want.key)
		must(err)
		p := periods[n]
		if p.From.UTC().Format(layout) != want.from || p.To.UTC().Format(layout) != want.to || !slices.Equal(p.Keys, key.PublicKeys()) {
			t.Errorf("%s: the period is %v", want.key, p)
		}
		at := RecoveryTarget{At: p.To.Add(-time.Second)}
		candidates, err := v.Candidates(at)
		must(err)
		_, err = a.Manifest(ctx, candidates[0].FullBackup, key)
		must(err)
		if last, err := v.Log(ctx, journal.Base{Next: 1}, at, key).Advance(ctx); last != want.last || err != nil {
			t.Errorf("%s: the log ends at %d, want %d: %v", want.key, last, want.last, err)
		}
	}
}
