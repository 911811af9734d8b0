package e2e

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

	"github.com/phxsql/phxsql/internal/harness/drill"
)

// logReader reads the cluster's binary log with mysqlbinlog as long as the cluster lives, as a program
// does that follows changes. When it loses its connection it goes on at another node, at the file and
// position behind the last transaction of which it has the end.
type logReader struct {
	c     *drill.Cluster
	stop  context.CancelFunc
	ended chan struct{}

	// Of the goroutine until it has ended.
	file     string
	position string
	within   string // the GTID of a transaction whose end has not come
	begins   string // where that begins
	conns    int

	mu   sync.Mutex
	seen []string // GTIDs in the order in which they came
}

// startLogReader begins with the oldest file. The account is that of newOutside.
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
			case <-time.After(100 * time.Millisecond): // as a program does that tries again
			case <-ctx.Done():
			}
		}
	}()
	t.Cleanup(func() { stop(); <-r.ended })
	return r
}

// read reads at one port until the connection ends.
func (r *logReader) read(ctx context.Context, addr string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		panic(err)
	}
	r.within = ""
	cmd := engine.Command(ctx, "mysqlbinlog", "--no-defaults", "--host="+host, "--port="+port, "--protocol=tcp", "--user=outside", "--password=secret-1",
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
	_ = wait(cmd)
}

// wait ends a program whose output is not read any more.
func wait(cmd *exec.Cmd) error {
	_ = cmd.Process.Kill()
	return cmd.Wait()
}

var (
	eventAt    = regexp.MustCompile(`^# at (\d+)$`)
	eventEnd   = regexp.MustCompile(`^#\d{6} .* end_log_pos (\d+) CRC32 \w+ \tXid = `)
	eventFile  = regexp.MustCompile(`^#\d{6} .*\tRotate to (\S+)  pos: (\d+)`)
	eventGTID  = regexp.MustCompile(`^SET @@SESSION.GTID_NEXT= '([^']+:\d+)'`)
	anotherOne = regexp.MustCompile(`^#\d{6} .*\tGTID\t`)
)

// line takes a line of mysqlbinlog. A transaction of rows ends with its Xid; one of another kind has
// ended when the next one begins.
func (r *logReader) line(text string) {
	if !strings.HasPrefix(text, "#") && !strings.HasPrefix(text, "SET @@SESSION.GTID_NEXT") {
		return
	}
	if m := eventAt.FindStringSubmatch(text); m != nil {
		r.begins = m[1]
	} else if m := eventGTID.FindStringSubmatch(text); m != nil {
		r.within = m[1]
	} else if m := eventEnd.FindStringSubmatch(text); m != nil {
		r.whole(m[1])
	} else if m := eventFile.FindStringSubmatch(text); m != nil {
		r.whole(m[2])
		r.file, r.position = m[1], m[2]
	} else if anotherOne.MatchString(text) {
		r.whole(r.begins)
	}
}

// whole notes that the present transaction has come to its end, and where the next one begins.
func (r *logReader) whole(next string) {
	if r.within == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen = append(r.seen, r.within)
	r.within, r.position = "", next
}

// judge holds what has come against the transactions of the cluster's log, all of them in their order.
// The log may have been trimmed at its beginning, and nobody writes.
func (r *logReader) judge(t *testing.T, ctx context.Context, all []string) {
	t.Helper()
	last := all[len(all)-2] // of the last one the end may not be known: see line
	if err := drill.Eventually(ctx, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if n := len(r.seen); n == 0 || !slices.Contains(r.seen[max(0, n-2):], last) {
			return fmt.Errorf("%d transactions have come, %s has not", n, last)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	r.stop()
	<-r.ended
	from := slices.Index(r.seen, all[0])
	if from < 0 {
		t.Fatalf("the reader has never got %s", all[0])
	}
	for i, id := range r.seen[from:] {
		if i >= len(all) || id != all[i] {
			t.Fatalf("transaction %d that has come is %s; the log has %v there", from+i, id, all[max(0, i-2):min(len(all), i+3)])
		}
	}
	t.Logf("a reader got %d transactions, each once and in order, by %d connections", len(r.seen), r.conns+1)
}
