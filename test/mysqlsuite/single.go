package mysqlsuite

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/harness/netlab"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// StartSingle starts a server with default settings, and the options that are given, on a
// port of the loopback and on the socket DIR.sock. Its user root has no password. end ends
// what has been started, also after an error.
func StartSingle(ctx context.Context, engine install.Install, dir string, options ...string) (s Server, end func(), err error) {
	end = func() {}
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	if err != nil {
		return s, end, err
	}
	port := strconv.Itoa(ports[0])
	s = Server{Name: "single server", Addr: net.JoinHostPort(netlab.Loopback(), port), User: "root"}
	args := []string{"--no-defaults", "--datadir=" + dir, "--secure-file-priv=NULL", "--mysqlx=OFF", "--user=root", "--log-error=" + dir + ".err"}
	if out, err := engine.Command(ctx, "mysqld", append(args, "--initialize-insecure")...).CombinedOutput(); err != nil {
		return s, end, fmt.Errorf("make a single server: %w: %s", err, out)
	}
	args = append(args, options...)
	server := engine.Command(ctx, "mysqld", append(args, "--bind-address="+netlab.Loopback(), "--port="+port, "--socket="+dir+".sock")...)
	if err := server.Start(); err != nil {
		return s, end, fmt.Errorf("start a single server: %w", err)
	}
	end = func() { _ = server.Process.Kill(); _ = server.Wait() }
	every := time.NewTicker(100 * time.Millisecond)
	defer every.Stop()
	for {
		conn, err := net.Dial("tcp", s.Addr)
		if err == nil {
			return s, end, conn.Close()
		}
		select {
		case <-ctx.Done():
			return s, end, fmt.Errorf("wait for the single server: %w", err)
		case <-every.C:
		}
	}
}
