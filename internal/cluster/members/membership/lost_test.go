package membership

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// readyLeader is a fake Group in which this node is the leader and is ready.
type readyLeader struct {
	Group
	members paxos.Members
}

func (g *readyLeader) Leader() host.View {
	return host.View{Leadership: paxos.Leadership{Ready: true}, Members: g.members}
}

// A removal consists of a settings change and a membership change. If either fails at first, the
// log must still record the removed member and the secret that it knows.
func TestMemberRemovalIsRecordedDespiteFailedAttempt(t *testing.T) {
	var settings testSettings
	var refusal error
	group := &readyLeader{members: paxos.Members{List: []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}}}}
	settings.recordMissing(t, group.members, announcedKeys(t, 1, 2, 3))
	keys := &Keys{o: KeysOptions{Group: group, Peers: &peers.Peers{Table: peers.NewTable()}}}
	s := &Service{o: Options{Group: group, Keys: keys, PendingJoin: &PendingJoin{dir: t.TempDir()}, Logger: slog.New(slog.DiscardHandler),
		Change: func(_ context.Context, compute func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
			if refusal != nil {
				return nil, refusal
			}
			c, err := compute(&settings.Settings)
			settings.apply(t, c, err)
			return &settings.Settings, nil
		}}}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	rotate := func(fill string) {
		t.Helper()
		secret, err := identity.NewSecret([]byte(strings.Repeat(fill, identity.MinSecret)))
		must(err)
		keys.o.Secret = secret
	}
	check := func(when, wantFormer string, wantCompromised bool) {
		t.Helper()
		now := trustOf(&settings.Settings)
		if former, compromised := now.former.text(), now.isCompromised(keys.o.Secret.Fingerprint()); former != wantFormer || compromised != wantCompromised {
			t.Errorf("%s: former members %q, secret compromised: %v", when, former, compromised)
		}
	}

	rotate("a")
	refusal = errors.New("refused")
	must(s.recordRemoval(t.Context(), 3))
	refusal = nil
	must(s.retireLost(t.Context()))
	check("while node 3 is still a member", "", false)
	group.members.List = group.members.List[:2]
	must(s.retireLost(t.Context()))
	check("after the retry", "3", true)
	if lost, err := readLost(s.o.PendingJoin.dir); err != nil || slices.Contains(lost, 3) {
		t.Errorf("still to be recorded: %v, %v", lost, err)
	}

	must(s.recordRemoval(t.Context(), 2)) // the membership change fails, so node 2 receives the next secret
	rotate("b")
	check("after the rotation", "2,3", false)
	must(s.recordRemoval(t.Context(), 2))
	check("after the second attempt", "2,3", true)
}
