// Package s3test runs a real object store or a mock for tests, on loopback.
package s3test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// The name of the store's only bucket, and its credentials.
const (
	Bucket = "vault"
	ID     = "me"
	Secret = "a-secret"
)

// Start runs the S3 server versitygw until the test ends, and returns the server's address. The
// program is built by 'make test-s3'.
func Start(t testing.TB, program string) (endpoint string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, Bucket), 0o750); err != nil {
		t.Fatal(err)
	}
	ports, err := netlab.FreePorts("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprintf("127.0.0.1:%d", ports[0])
	server := exec.CommandContext(t.Context(), program, "--quiet", "--access", ID, "--secret", Secret, "--port", addr, "posix", dir)
	server.Stderr = t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the server is killed when the test's context is canceled
	for n := 0; ; n++ {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			_ = c.Close()
			return "http://" + addr
		}
		if n == 300 {
			t.Fatal(err)
		}
		<-time.After(100 * time.Millisecond)
	}
}
