package restore

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func smallNode(t *testing.T) config.Config {
	c := config.Default()
	c.Node.ID, c.Node.DataDir = 1, t.TempDir()
	c.Engine.BufferPoolSize = 64 << 20
	return c
}

// upgradedArchive has a full backup of the earlier series, and then one transaction of each series.
func upgradedArchive(t *testing.T, earlier, later install.Install) archive.Store {
	ctx, node := t.Context(), smallNode(t)
	c := node.Server(earlier)
	c.Logger = slog.New(slog.DiscardHandler)
	s, err := mysqld.Open(c)
	noError(t, err)
	defer s.Close()
	noError(t, s.Initialize(ctx, false))

	entries := []paxos.Entry{{Instance: 1, Kind: paxos.Normal, Data: (&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1}).Encode()}}
	for n, version := range []install.Version{earlier.Version, later.Version} {
		g := memlog.GTID(int64(n + 1))
		first, rest, err := binlog.Cut(queryevent.EmptyTransaction(g, 7, noon.Add(time.Second), 0))
		noError(t, err)
		body := first.Body()
		binary.LittleEndian.PutUint32(body[len(body)-4:], uint32(version.Major*10000+version.Minor*100))
		events := slices.Concat(binlog.AppendEvent(nil, first.Header(), body, 0), rest)
		v := entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: g, Size: uint64(len(events))}}, Events: events}
		entries = append(entries, paxos.Entry{Instance: paxos.Instance(n + 2), Kind: paxos.Normal, Data: v.Encode()})
	}
	store, err := archive.Open(t.TempDir(), archive.Options{})
	noError(t, err)
	noError(t, archive.Register(ctx, store, "SHOP"))
	a := archive.Of(store, "SHOP")
	_, err = a.PutLog(ctx, entries, noon.Add(time.Minute), archive.Recipients{})
	noError(t, err)
	base, err := rebuild.EncodeBase(journal.Base{Next: 1, Executed: &gtid.Set{}})
	noError(t, err)
	_, err = a.PutFullBackup(ctx, archive.FullBackup{Through: 1, Next: 1, Newest: noon}, archive.Manifest{Base: base, Engine: earlier.Version.Release()},
		archive.Recipients{}, func(w io.Writer) error {
			return archive.WriteTree(w, filepath.Join(c.Dir, "data"), func(r io.Reader) io.Reader { return r })
		})
	noError(t, err)
	return store
}

func TestRestoreFollowsUpgrade(t *testing.T) {
	testenv.OnlyLong(t)
	earlier, later := mysqltest.Series(t, "8.4"), mysqltest.Engine(t)
	if later.Version.Series() == "8.4" {
		t.Skip(testenv.OtherSuite + "the default engine is of the earliest series")
	}
	store := upgradedArchive(t, earlier, later)
	find := func(_ context.Context, series string) (install.Install, error) {
		return map[string]install.Install{"8.4": earlier, later.Version.Series(): later}[series], nil
	}
	for name, c := range map[string]struct {
		options Options
		want    install.Install
		warns   bool
	}{
		"before the upgrade": {Options{FindInstall: find, Moment: archive.RecoveryTarget{Before: memlog.GTID(2)}}, earlier, false},
		"after the upgrade":  {Options{FindInstall: find}, later, true},
		"selected series":    {Options{Install: earlier}, earlier, true},
	} {
		file, err := os.Create(filepath.Join(t.TempDir(), "log"))
		noError(t, err)
		var version string
		o := c.options
		o.Store, o.Config = store, smallNode(t)
		o.OnProgress = func(Progress) {}
		o.Logger = slog.New(slog.NewTextHandler(file, nil))
		res, err := IntoTemporaryServer(t.Context(), o, func(ctx context.Context, s *mysqld.Server) error {
			return s.DB().QueryRowContext(ctx, "SELECT @@version").Scan(&version)
		})
		noError(t, err)
		noError(t, file.Close())
		log, err := os.ReadFile(file.Name())
		noError(t, err)
		warned := strings.Contains(string(log), "the cluster was upgraded")
		if install.Series(version) != c.want.Version.Series() || warned != c.warns || res.Executed.Contains(memlog.GTID(2)) != c.warns {
			t.Errorf("%s: MySQL %s has restored %v: %s", name, version, res.Executed, log)
		}
	}
}
