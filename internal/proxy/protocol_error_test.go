package proxy

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestResponseThatIsNotUnderstoodIsLoggedAndCounted(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	n, f := fakeMaster(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) })
	client, server := f.logIn(t, n.rw)
	write(t, client, command(wire.ComQuery, "DO 1"))
	readPacket(t, server)
	write(t, server, wire.AppendPacket(nil, 1, []byte{wire.MarkOK, 1}))
	readEnd(t, client)
	if count := n.Stats().RW.ProtocolErrors; count != 1 {
		t.Errorf("%d protocol errors, want 1", count)
	}
	if text, err := os.ReadFile(log.Name()); err != nil || strings.Count(string(text), "level=ERROR") != 1 {
		t.Errorf("want one error in the log (%v):\n%s", err, text)
	}
}
