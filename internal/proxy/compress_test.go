package proxy

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// With each compression algorithm, the mysql client can receive large results and send statements
// above 16 MiB, while the server sees an uncompressed connection.
func TestProxyTerminatesCompression(t *testing.T) {
	testenv.OnlyFull(t)
	n := startNodes(t)
	script := "SHOW STATUS LIKE 'Compression';\n" +
		"SELECT LENGTH('" + strings.Repeat("long ", 3_500_000) + "');\nSELECT REPEAT('answer ', 1000000);\nSELECT 'end';\n"
	want := "Compression\tOFF\n17500000\n" + strings.Repeat("answer ", 1_000_000) + "\nend\n"
	for _, algorithm := range []string{"zlib", "zstd"} {
		for _, tls := range []string{"DISABLED", "REQUIRED"} {
			for _, node := range n.all[:2] {
				host, port, err := net.SplitHostPort(node.rw)
				if err != nil {
					t.Fatal(err)
				}
				cmd := mysqltest.Engine(t).Command(t.Context(), "mysql", "--no-defaults", "--batch", "--skip-column-names", "--host="+host, "--port="+port,
					"--user=sha2", "--password=sha2",
					"--compression-algorithms="+algorithm, "--ssl-mode="+tls, "--get-server-public-key", "--max-allowed-packet=64M")
				cmd.Stdin = strings.NewReader(script)
				var out, errs bytes.Buffer
				cmd.Stdout, cmd.Stderr = &out, &errs
				if err := cmd.Run(); err != nil || out.String() != want {
					t.Errorf("%s, TLS %s: %d bytes, want %d, %v, %s", algorithm, tls, out.Len(), len(want), err, errs.String())
				}
			}
		}
	}
}
