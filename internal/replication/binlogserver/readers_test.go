package binlogserver

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A reader is listed, with its position, while it is connected.
func TestReadersAreListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := busyLog()
		s := newTestServer(t, l)
		ctx, leave := context.WithCancel(t.Context())
		left := make(chan error)
		go func() {
			command := dumpCommand("binlog.000002", 4, 0, 77)
			left <- s.Answer(ctx, &session{grants: reads, checksum: "CRC32"}, command[0], command[1:], nil)
		}()
		for range 2 {
			<-time.After(time.Second) // the dump polls the local server
			files := s.o.Journal.Binlog().Files
			end := files[len(files)-1]
			all := s.Readers()
			if len(all) != 1 {
				t.Fatalf("the readers are %+v", all)
			}
			if r := all[0]; r.Name != "server-77" || r.Account != "cdc@%" || r.Connection != 7 ||
				r.File != journal.FileName(end.Number) || r.Position != end.Size || r.Behind != 0 {
				t.Errorf("last file %+v, reader %+v", end, r)
			}
			l.commit(0, 10, 5, 8)
			if err := s.o.Journal.WaitThrough(t.Context(), l.Chosen()); err != nil {
				t.Fatal(err)
			}
		}
		leave()
		if err := <-left; !errors.Is(err, context.Canceled) {
			t.Errorf("it ends with %v", err)
		}
		if all := s.Readers(); len(all) != 0 {
			t.Errorf("the readers are %+v", all)
		}
	})
}

func TestLagOfReaderIncludesAllRemainingFiles(t *testing.T) {
	s := newTestServer(t, busyLog())
	files := s.o.Journal.Binlog().Files
	if n := behind(files, journal.Position{File: 1, Pos: 4}); n != files[0].Size-4+files[1].Size+files[2].Size {
		t.Errorf("%d bytes follow the beginning of %+v", n, files)
	}
}

func TestLongReaderNameIsTruncated(t *testing.T) {
	if name := readerName([]byte(strings.Repeat("表", 1<<20))); len(name) > 2*maxName || !utf8.ValidString(name) {
		t.Errorf("the name has %d bytes, and begins with %.300q", len(name), name)
	}
}
