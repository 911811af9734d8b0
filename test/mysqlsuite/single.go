package mysqlsuite

import (
	"context"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// StartSingle starts a server with default settings, and the options that are given, on a
// port of the loopback and on the socket DIR.sock. Its user root has no password. end ends
// what has been started, also after an error.
func StartSingle(ctx context.Context, engine install.Install, dir string, options ...string) (s Server, end func(), err error) {
	server, err := mysqltest.Launch(ctx, mysqltest.Options{
		Template: mysqltest.Template{Engine: engine}, Args: options, StockDefaults: true, Dir: dir, Socket: dir + ".sock", TCP: true,
	})
	if err != nil {
		return s, func() {}, err
	}
	return Server{Name: "single server", Addr: server.Addr, User: "root"}, server.Close, nil
}
