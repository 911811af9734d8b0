package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// From any state, the members settle on one sender. It is as able as any.
func TestElectionSettlesOnTheMostAbleMember(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := make([]Candidate, rapid.IntRange(1, 5).Draw(t, "members"))
		master, preferred := rapid.IntRange(0, 5).Draw(t, "master"), rapid.IntRange(0, 5).Draw(t, "preferred")
		for n := range all {
			all[n] = Candidate{ID: paxos.NodeID(n + 1), Master: n == master, Preferred: n == preferred, IsSender: rapid.Bool().Draw(t, "sends")}
			all[n].Obstacle = Obstacle(rapid.IntRange(0, 3).Draw(t, "obstacle"))
		}
		var e Election
		var settled paxos.NodeID
		for second := range int64(90) {
			now := e.Sender(all, time.Unix(second, 0))
			senders := 0
			for n, c := range all {
				if all[n].IsSender = c.ID == now; all[n].IsSender {
					senders++
				}
			}
			if second > 30 && (senders != 1 || now != settled) {
				t.Fatalf("not settled after %d s: %+v", second, all)
			}
			settled = now
		}
		for _, c := range all {
			if c.obstacle() < all[settled-1].Obstacle {
				t.Fatalf("member %d is more able: %+v", c.ID, all)
			}
		}
	})
}

// teamMember is a Backup whose target is a link to the team's directory, like a mount point.
type teamMember struct {
	*Backup
	mount, shared        string
	size                 atomic.Int64
	rejectedAt           atomic.Int64 // when it last found that it is not elected, in nanoseconds since 1970
	hung, keyless, unset atomic.Bool
}

// hangingStore blocks writes while its member is hung.
type hangingStore struct {
	archive.Store
	m *teamMember
}

func (h hangingStore) Put(ctx context.Context, name string, data []byte) error {
	if err := retry.Until(ctx, time.Second, func() bool { return !h.m.hung.Load() }); err != nil {
		return err
	}
	return h.Store.Put(ctx, name, data)
}

// hangUntilDeposed stands for a write of the sender to a hung target, which only a cancellation ends. It returns
// in a later instant than the loss of the role, so that the cancellation has happened and the write fails.
func (m *teamMember) hangUntilDeposed(ctx context.Context) {
	began := time.Now().UnixNano()
	_ = retry.Until(ctx, time.Second, func() bool {
		rejected := m.rejectedAt.Load()
		return !m.hung.Load() || (began <= rejected && rejected < time.Now().UnixNano())
	})
}

// team consists of the master and two followers. The setting backup.member names the first follower.
type team []*teamMember

func startTeam(t *testing.T) team {
	shared := backedUp(t, t.TempDir())
	all := make(team, 3)
	for n := range all {
		m := &teamMember{mount: filepath.Join(t.TempDir(), "mnt"), shared: shared}
		all[n] = m
		m.repair()
		m.Backup = newSender(t.TempDir(), m.mount, &fakeLog{first: 1, end: 7, size: 10}, true)
		m.probed, m.probedTarget = hangingStore{open(t, m.mount), m}, m.mount
		var e Election
		original := m.o
		m.o.Self = paxos.NodeID(n + 1)
		m.o.StagingDir = t.TempDir()
		m.o.Size = func() (int64, error) { return m.size.Load(), nil }
		m.o.Elected = func() bool {
			elected := e.Sender(all.candidates(), time.Now()) == m.o.Self
			if !elected {
				m.rejectedAt.Store(time.Now().UnixNano())
			}
			return elected
		}
		m.o.Config = func() config.Backup { return m.alter(original.Config()) }
		m.o.Chosen = func() (paxos.Instance, time.Time, bool) {
			m.hangUntilDeposed(t.Context())
			return original.Chosen()
		}
		m.o.PassRequest = func(context.Context, bool) error {
			if s := all.senders(); len(s) == 0 || !all[s[0]-1].RequestFullBackup() {
				return errors.New("no sender")
			}
			return nil
		}
	}
	for _, m := range all {
		go m.Run(t.Context())
		go AccessCheck{
			Backup: m.Backup, Eligible: func() bool { return true }, AskSender: func(context.Context, Probe) (bool, error) { return true, nil },
			SenderFails: func() bool { s := all.senders(); return len(s) > 0 && all[s[0]-1].Ability().Obstacle == CannotArchive },
		}.Run(t.Context())
	}
	t.Cleanup(synctest.Wait) // the canceled members must finish their writes before their directories are removed
	all.expect(t, time.Minute, "[2]")
	return all
}

func (m *teamMember) alter(c config.Backup) config.Backup {
	if m.keyless.Load() {
		c.PublicKey = "age1"
	}
	if m.unset.Load() {
		c.Target = ""
	}
	return c
}

func (m *teamMember) repair() {
	os.Remove(m.mount)
	os.Symlink(m.shared, m.mount)
	m.size.Store(0)
	m.hung.Store(false)
	m.keyless.Store(false)
	m.unset.Store(false)
}

func (m *teamMember) reports() (names string) {
	for _, p := range append(m.Problems(), m.Notices()...) {
		names += p.Name
	}
	return names
}

func (all team) candidates() (list []Candidate) {
	for n, m := range all {
		list = append(list, Candidate{ID: m.o.Self, Master: n == 0, Preferred: n == 1 && !m.FailedRecently(),
			IsSender: m.Status() != nil, Ability: m.Ability()})
	}
	return list
}

func (all team) senders() (ids []paxos.NodeID) {
	for _, m := range all {
		if m.Status() != nil {
			ids = append(ids, m.o.Self)
		}
	}
	return ids
}

func (all team) expect(t *testing.T, after time.Duration, senders string) {
	t.Helper()
	_ = retry.Sleep(t.Context(), after)
	synctest.Wait()
	if got := fmt.Sprint(all.senders()); got != senders {
		t.Fatalf("the senders are %s, want %s: %+v", got, senders, all.candidates())
	}
}

func TestBackupsContinueWhileAnyMemberCanMakeThem(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*teamMember)
		report string
	}{
		"no mount":  {func(m *teamMember) { os.Remove(m.mount) }, "backup_target_unwritable"},
		"hang":      {func(m *teamMember) { m.hung.Store(true) }, "backup_target_unwritable"},
		"no key":    {func(m *teamMember) { m.keyless.Store(true) }, "backup_target_unwritable"},
		"no target": {func(m *teamMember) { m.unset.Store(true) }, ""},
		"no space":  {func(m *teamMember) { m.size.Store(1 << 60) }, "backup_member_unable"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := startTeam(t)
				c.fault(all[1])
				all.expect(t, 90*time.Second, "[3]")
				c.fault(all[2])
				all.expect(t, 90*time.Second, "[1]")
				if !all[0].advancing() || all[0].reports() != "" || all[1].reports() != c.report {
					t.Errorf("the sender reports %q, and the unable member %q", all[0].reports(), all[1].reports())
				}
				all[1].repair()
				all.expect(t, 20*time.Second, "[2]")
				if got := all[1].reports(); got != "" {
					t.Errorf("after the repair: %s", got)
				}
			})
		})
	}
}

func TestOutageOfTheTargetDoesNotChangeTheSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := startTeam(t)
		for _, c := range []struct {
			change func(*teamMember)
			report string
		}{
			{func(m *teamMember) { os.Remove(m.mount) }, "backup_stopped"}, {(*teamMember).repair, ""},
			{func(m *teamMember) { m.hung.Store(true) }, "backup_stopped"}, {(*teamMember).repair, ""},
		} {
			for _, m := range all {
				c.change(m)
			}
			for range 100 {
				all.expect(t, time.Second, "[2]")
			}
			if got := all[1].reports(); got != c.report {
				t.Errorf("the sender reports %q, want %q", got, c.report)
			}
		}
	})
}

// All servers are down, which no AccessCheck notices.
func TestRequestedBackupIsTriedByEachMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := startTeam(t)
		all[1].RequestFullBackup()
		all.expect(t, 35*time.Second, "[3]")
		all.expect(t, 25*time.Second, "[1]")
		if got := all[1].reports(); got != "backup_member_unable" {
			t.Errorf("the first member reports %q", got)
		}
		all.expect(t, 2*time.Minute, "[1]")
		if all[0].reports() != "backup_stopped" {
			t.Errorf("the failure of all members is not reported: %+v", all.candidates())
		}
	})
}
