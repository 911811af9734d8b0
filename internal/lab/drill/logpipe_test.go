package drill

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStalledLogPipeBlocksWrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node1.log")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	p, err := newLogPipe(file)
	if err != nil {
		t.Fatal(err)
	}
	write := func(line string) <-chan error {
		done := make(chan error, 1)
		go func() {
			_, err := p.in.WriteString(line)
			done <- err
		}()
		return done
	}
	if err := <-write("first\n"); err != nil {
		t.Fatal(err)
	}
	if err := p.stall(t.Context()); err != nil {
		t.Fatal(err)
	}
	second := write(strings.Repeat("x", logChunkSize) + "second\n")
	if err := p.stall(t.Context()); err != nil { // a second call is a no-op
		t.Error(err)
	}
	select {
	case err := <-second:
		t.Errorf("the write completed while the reader was stalled: %v", err)
	default:
	}
	p.release()
	p.release() // a second release is a no-op
	if err := <-second; err != nil {
		t.Error(err)
	}
	p.close()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Fields(string(text)); len(got) != 2 || got[0] != "first" || !strings.HasSuffix(got[1], "second") {
		t.Errorf("the log holds %d words", len(got))
	}
}
