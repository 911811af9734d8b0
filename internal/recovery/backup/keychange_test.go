package backup

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func TestKeyInFilesChangesOnlyWhenAllMembersAgree(t *testing.T) {
	for _, c := range []struct{ inUse, files, want string }{ // "?" is an unknown member, and "-" one without a key
		{"a", "a a b", "a"}, {"a", "b b a", "a"}, {"a", "b b ?", "a"}, {"a", "b c b", "a"}, {"a", "- - -", "a"},
		{"a", "b b b", "b"}, {"a", "b - b", "b"},
		{"", "b a a", "a"}, {"", "a ? a", "a"}, {"", "b ? a", ""}, {"", "b - a", "b"},
	} {
		var members []FileKey
		for key := range strings.FieldsSeq(c.files) {
			members = append(members, FileKey{Key: strings.Trim(key, "?-"), Known: key != "?"})
		}
		if got := AgreedKey(c.inUse, members); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// appendOnlyStore refuses to overwrite anything but the archive's progress.
type appendOnlyStore struct{ archive.Store }

func (s appendOnlyStore) Put(ctx context.Context, name string, data []byte) error {
	if _, err := s.Get(ctx, name); err == nil && name != "C/current" {
		return errors.New(name + " is overwritten")
	}
	return s.Store.Put(ctx, name, data)
}

// committingLog begins an epoch. Each later entry i commits at second i.
type committingLog struct{ scriptedLog }

func (l committingLog) Read(i paxos.Instance) (paxos.Entry, error) {
	if i > 1 {
		return l.scriptedLog.Read(i)
	}
	v := entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1}
	return paxos.Entry{Instance: i, Kind: paxos.Normal, Data: v.Encode()}, nil
}

// keyModel is an archive that successive senders write, and the keys that each point in time needed.
type keyModel struct {
	*rapid.T
	secrets map[string]string // by public key
	store   archive.Store
	log     committingLog
	session *session
	writer  *logWriter
	held    []string                    // the keys since the last full backup
	points  map[paxos.Instance][]string // the keys held when the instance was the last one
}

func (m *keyModel) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func afterCommit(i paxos.Instance) time.Time { return time.Unix(int64(i), 5e8) }

func (m *keyModel) startSender(key string) {
	to, err := archive.ParseRecipients(key)
	m.must(err)
	b := New(Options{Log: m.log})
	b.keyCache = archive.NewKeyCache()
	m.session = &session{b: b, to: to, archive: archive.Of(m.store, "C")}
	m.session.archive.SetKeyCache(b.keyCache)
	m.writer = m.session.writer()
	m.writer.size = 500
	m.must(m.writer.locate(m.Context(), time.Unix(1, 0)))
	m.held = append(slices.Clone(m.held), key)
}

func (m *keyModel) commit(n int) {
	m.log.end += paxos.Instance(n)
	for m.writer.next <= m.log.end {
		_, err := m.writer.write(m.Context())
		m.must(err)
	}
	m.must(m.session.archive.PutCurrent(m.Context(), archive.Progress{Through: m.log.end, End: m.log.end, At: afterCommit(m.log.end)}))
	m.points[m.log.end] = m.held
}

// backUp takes a full backup of a server that has yet to apply the log from an instance onward.
func (m *keyModel) backUp(next paxos.Instance) {
	m.must(m.session.resealLog(m.Context(), next))
	c := archive.FullBackup{Next: next, Through: m.log.end, Newest: m.writer.newest}
	_, err := m.session.archive.PutFullBackup(m.Context(), c, archive.Manifest{}, m.session.to, func(io.Writer) error { return nil })
	m.must(err)
	m.held = []string{m.session.to.String()}
}

// restore reads what a restore to the time after an instance reads, with the given keys only.
func (m *keyModel) restore(v *archive.Inventory, i paxos.Instance, public []string) {
	var file string
	for _, key := range public {
		file += m.secrets[key]
	}
	keys, _ := archive.ParseKeys([]byte(file)) // the file is empty if nothing is encrypted
	target := archive.RecoveryTarget{At: afterCommit(i)}
	candidates, err := v.Candidates(target)
	m.must(err)
	for _, c := range candidates {
		if _, err := m.session.archive.Manifest(m.Context(), c.FullBackup, keys); errors.Is(err, archive.ErrWrongKey) {
			continue
		}
		base := journal.Base{Next: c.Next, Epoch: journal.Epoch{Number: 1, Node: 1, Instance: 1}}
		if end, err := v.Log(m.Context(), base, target, keys).Advance(m.Context()); err != nil || end != i {
			m.Fatalf("the restore of %d with %v ends at %d: %v", i, public, end, err)
		}
		return
	}
	m.Fatalf("%v decrypt no backup for %d", public, i)
}

// Every point in time is restorable with the keys of its time, and with those that the listing names.
func TestPointsInTimeKeepTheirKeys(t *testing.T) {
	names, secrets := []string{"none"}, map[string]string{}
	for range 3 {
		public, file, err := archive.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		names, secrets[public] = append(names, public), string(file)
	}
	rapid.Check(t, func(t *rapid.T) {
		m := &keyModel{
			T: t, secrets: secrets, points: map[paxos.Instance][]string{},
			store: appendOnlyStore{&flakyStore{objects: map[string][]byte{}, fail: func() bool { return false }}},
			log:   committingLog{scriptedLog{&fakeLog{first: 1}, slices.Repeat([]string{"t"}, 50)}},
		}
		m.startSender(rapid.SampledFrom(names).Draw(t, "first key"))
		m.commit(2)
		m.backUp(2)
		for _, step := range rapid.SliceOfN(rapid.SampledFrom([]string{"commit", "sender", "commit", "backup"}), 6, 14).Draw(t, "steps") {
			switch step {
			case "commit":
				m.commit(rapid.IntRange(1, 2).Draw(t, "commits"))
			case "sender":
				m.startSender(rapid.SampledFrom(names).Draw(t, "key"))
			case "backup":
				m.backUp(m.log.end + 1 - paxos.Instance(rapid.IntRange(0, int(m.log.end)-1).Draw(t, "lag")))
			}
		}
		v, err := m.session.archive.Inventory(t.Context())
		m.must(err)
		periods, err := v.KeyPeriods(t.Context())
		m.must(err)
		for i, held := range m.points {
			m.restore(v, i, held)
			listed := false
			for _, p := range periods {
				if at := afterCommit(i); !at.Before(p.From) && !at.After(p.To) {
					m.restore(v, i, p.Keys)
					listed = listed || !slices.ContainsFunc(p.Keys, func(key string) bool { return !slices.Contains(held, key) })
				}
			}
			if !listed {
				t.Fatalf("%d needs %v, but the periods are %v", i, held, periods)
			}
		}
	})
}
