package mysqlsuite

import (
	"context"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// StartSingle starts a standalone server with default settings plus the given options. The server
// listens on a loopback port and on the socket DIR.sock, and its root user has no password. The
// returned function stops the server, and is safe to call after an error.
func StartSingle(ctx context.Context, engine install.Install, dir string, options ...string) (s Server, end func(), err error) {
	server, err := mysqltest.Launch(ctx, mysqltest.Options{
		Template: mysqltest.Template{Engine: engine}, Args: options, StockDefaults: true, Dir: dir, Socket: dir + ".sock", TCP: true,
	})
	if err != nil {
		return s, func() {}, err
	}
	return Server{Name: "single server", Addr: server.Addr, User: "root"}, server.Close, nil
}
