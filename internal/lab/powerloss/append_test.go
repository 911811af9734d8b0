package powerloss

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

// MySQL's applier opens the relay log while the receiver appends to it. It must read only what was written.
func TestReaderOfGrowingFileSeesWrittenData(t *testing.T) {
	_, dir := mountDisk(t, true)
	name := filepath.Join(dir, "relay")
	f, err := os.Create(name)
	must(t, err)
	defer f.Close()
	const appends, filler = 60_000, 0xaa
	var written atomic.Int64
	var done atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	defer done.Store(true)
	writer.Go(func() {
		defer done.Store(true)
		for i := 0; i < appends && !done.Load(); i++ {
			n, err := f.Write(bytes.Repeat([]byte{filler}, 20+i%300))
			if err != nil {
				t.Error(err)
				return
			}
			written.Add(int64(n))
		}
	})
	buf := make([]byte, 8192)
	for opens := 1; !done.Load(); opens++ {
		end := written.Load()
		from := max(end-100, 0)
		r, err := os.Open(name)
		must(t, err)
		n, err := r.ReadAt(buf, from)
		must(t, r.Close())
		if err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		if wrong := n - bytes.Count(buf[:n], []byte{filler}); wrong > 0 || from+int64(n) < end {
			t.Fatalf("open %d: %d of the %d bytes at %d are wrong, in a file of at least %d bytes", opens, wrong, n, from, end)
		}
	}
}
