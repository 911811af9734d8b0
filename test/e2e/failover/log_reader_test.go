package failover

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// logReader reads the cluster's binary log with mysqlbinlog for the lifetime of the cluster, like a
// change data capture client. When it loses its connection, it resumes on another node at the file
// and position after the last complete transaction.
type logReader struct {
	c     *drill.Cluster
	stop  context.CancelFunc
	ended chan struct{}

	// While the reader's goroutine runs, no other goroutine may access these fields.
	file       string
	position   string
	openGTID   string // the GTID of the transaction that is not yet complete
	eventStart string // the position of the current event
	conns      int

	mu   sync.Mutex
	seen []string // GTIDs in the order received
}

// startLogReader starts reading at the oldest file. It uses the account that newExternalReplica
// creates.
func startLogReader(t testing.TB, c *drill.Cluster) *logReader {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	r := &logReader{c: c, stop: stop, ended: make(chan struct{}), file: "binlog.000001", position: "4"}
	go func() {
		defer close(r.ended)
		for ; ctx.Err() == nil; r.conns++ {
			n := c.Nodes[r.conns%len(c.Nodes)]
			r.read(ctx, []string{n.RW, n.RO}[r.conns/len(c.Nodes)%2])
			select {
			case <-time.After(100 * time.Millisecond): // the delay before a client retries
			case <-ctx.Done():
			}
		}
	}()
	t.Cleanup(func() { stop(); <-r.ended })
	return r
}

// read reads from one port until the connection ends.
func (r *logReader) read(ctx context.Context, addr string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		panic(err)
	}
	r.openGTID = ""
	cmd := fixture.Engine.Command(ctx, "mysqlbinlog", "--no-defaults",
		"--host="+host, "--port="+port, "--protocol=tcp", "--user=outside", "--password=secret-1",
		"--read-from-remote-server", "--stop-never", "--base64-output=DECODE-ROWS", "--start-position="+r.position, r.file)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return
	}
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		r.line(lines.Text())
	}
	_ = killAndWait(cmd)
}

// killAndWait stops a program whose output is no longer read.
func killAndWait(cmd *exec.Cmd) error {
	_ = cmd.Process.Kill()
	return cmd.Wait()
}

var (
	eventAt         = regexp.MustCompile(`^# at (\d+)$`)
	eventEnd        = regexp.MustCompile(`^#\d{6} .* end_log_pos (\d+) CRC32 \w+ \tXid = `)
	eventFile       = regexp.MustCompile(`^#\d{6} .*\tRotate to (\S+)  pos: (\d+)`)
	eventGTID       = regexp.MustCompile(`^SET @@SESSION.GTID_NEXT= '([^']+:\d+)'`)
	nextTransaction = regexp.MustCompile(`^#\d{6} .*\tGTID\t`)
)

// line parses a line of mysqlbinlog's output, to track the GTID and the end position of each
// transaction. A row-based transaction ends with its Xid event. Other transactions, such as DDL,
// have no Xid event, so they count as complete only when the next transaction begins.
func (r *logReader) line(text string) {
	if !strings.HasPrefix(text, "#") && !strings.HasPrefix(text, "SET @@SESSION.GTID_NEXT") {
		return
	}
	if m := eventAt.FindStringSubmatch(text); m != nil {
		r.eventStart = m[1]
	} else if m := eventGTID.FindStringSubmatch(text); m != nil {
		r.openGTID = m[1]
	} else if m := eventEnd.FindStringSubmatch(text); m != nil {
		r.complete(m[1])
	} else if m := eventFile.FindStringSubmatch(text); m != nil {
		r.complete(m[2])
		r.file, r.position = m[1], m[2]
	} else if nextTransaction.MatchString(text) {
		r.complete(r.eventStart)
	}
}

// complete records that the current transaction is complete. The argument is the position at which
// the next transaction starts.
func (r *logReader) complete(next string) {
	if r.openGTID == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen = append(r.seen, r.openGTID)
	r.openGTID, r.position = "", next
}

// verify checks that the reader has received all transactions of the cluster's log, in order. The
// start of the log may have been purged. There must be no concurrent writes.
func (r *logReader) verify(t *testing.T, ctx context.Context, all []string) {
	t.Helper()
	last := all[len(all)-2] // skip the last transaction, whose end may not be detectable; see logReader.line
	if err := drill.Eventually(ctx, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if n := len(r.seen); n == 0 || !slices.Contains(r.seen[max(0, n-2):], last) {
			return fmt.Errorf("%d transactions received, but not %s", n, last)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	r.stop()
	<-r.ended
	from := slices.Index(r.seen, all[0])
	if from < 0 {
		t.Fatalf("the reader never received %s", all[0])
	}
	for i, id := range r.seen[from:] {
		if i >= len(all) || id != all[i] {
			t.Fatalf("received transaction %d is %s; the log has %v there", from+i, id, all[max(0, i-2):min(len(all), i+3)])
		}
	}
	t.Logf("a reader got %d transactions, each once and in order, over %d connections", len(r.seen), r.conns+1)
}
