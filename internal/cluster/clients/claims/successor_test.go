package claims

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

func TestRevokedConnectionHasNoSuccessor(t *testing.T) {
	log := memlog.New(t)
	c := &Cluster{Journal: journal.New(log, journal.Base{}, slog.New(slog.DiscardHandler))}
	c.Journal.Listen(c.Notice)
	c.Append = func(_ context.Context, kind entry.Kind, text []byte) error {
		log.Add(&entry.Value{Kind: kind, Epoch: 1, Node: 1, Events: text})
		return nil
	}
	beginEpoch := func(n uint64) uint64 { return uint64(log.Add(&entry.Value{Kind: entry.Epoch, Epoch: n, Node: n})) }
	check := func(name string, position uint64, connection uint32, want uint64, wantErr error) {
		t.Helper()
		if got, err := c.Successor(t.Context(), position, connection); got != want || !errors.Is(err, wantErr) {
			t.Errorf("%s: epoch %d, %v; want %d, %v", name, got, err, want, wantErr)
		}
	}
	const revoked, other = 7, 8

	first := beginEpoch(1)
	if err := c.Revoke(t.Context(), []uint32{revoked}); err != nil {
		t.Fatal(err)
	}
	check("the epoch has not ended", first, other, 0, nil)
	c.ExpectSwitchover()
	second := beginEpoch(2)
	third := beginEpoch(3)
	check("revoked", first, revoked, 0, errRevoked)
	check("another connection", first, other, second, nil)
	check("the same ID on the next master", second, revoked, third, nil)
	if !c.IsPlanned(second) || c.IsPlanned(third) {
		t.Error("the switchover must count for the next epoch, and for no other")
	}

	if err := c.Append(t.Context(), entry.Revocation, []byte("{")); err != nil {
		t.Fatal(err)
	}
	beginEpoch(4)
	check("after an unreadable revocation", third, other, 0, errRevoked)
}

// The kind and the text are literals, because the logs of release 1.2 contain them.
func TestRevocationOfRelease12IsRead(t *testing.T) {
	log := memlog.New(t)
	c := &Cluster{Journal: journal.New(log, journal.Base{}, slog.New(slog.DiscardHandler))}
	c.Journal.Listen(c.Notice)
	first := log.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	log.Add(&entry.Value{Kind: 131, Epoch: 1, Node: 1, Events: []byte(`{"connections":[7,9]}`)})
	log.Add(&entry.Value{Kind: entry.Epoch, Epoch: 2, Node: 2})

	for connection, want := range map[uint32]error{7: errRevoked, 8: nil, 9: errRevoked} {
		if _, err := c.Successor(t.Context(), uint64(first), connection); !errors.Is(err, want) {
			t.Errorf("connection %d: %v, want %v", connection, err, want)
		}
	}
}
