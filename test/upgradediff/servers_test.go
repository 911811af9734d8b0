package upgradediff

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/verify/rehearsal"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/sessiondiff"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
)

// servers are stock servers of both series, with a proxy before the earlier one.
type servers struct {
	earlier, later *mysqltest.Server
	proxy          *proxy.Proxy
	programs       *programs.Catalog
	addr           string
}

// setup creates an account that can reach neither files nor other servers, nor change its own server.
var setup = []string{
	"CREATE USER app", "GRANT ALL ON test.* TO app", "GRANT ALL ON sd.* TO app", "GRANT ALL ON Sd_Other.* TO app",
	"CREATE TABLE sd.thousand (n INT PRIMARY KEY)",
	"INSERT INTO sd.thousand WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 1000) SELECT n FROM r",
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startServers(t *testing.T) *servers {
	args := []string{"--skip-log-bin", "--secure-file-priv=NULL", "--lock-wait-timeout=2", "--loose-innodb-native-foreign-keys=ON",
		"--character-set-server=utf8mb4", "--collation-server=utf8mb4_0900_ai_ci"}
	s := &servers{
		earlier: mysqltest.Start(t, mysqltest.Options{Args: args, Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.4")}}),
		later:   mysqltest.Start(t, mysqltest.Options{Args: args}),
	}
	s.later.Exec(t, "INSTALL COMPONENT 'file://component_classic_hashing'") // as on a node
	s.earlier.Exec(t, slices.Concat(sessiondiff.Definitions(), setup)...)
	s.later.Exec(t, slices.Concat(sessiondiff.Definitions(), setup)...)
	sessions := sqladmin.SessionsOf(s.earlier.DB)
	s.programs = programs.New(programs.Source{Load: sessions.Programs, CatchUp: func(context.Context) error { return nil }})
	go s.programs.Run(t.Context())
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	ports, err := pki.New(pki.Options{Derive: func(string) []byte { return make([]byte, 32) }})
	if err != nil {
		t.Fatal(err)
	}
	s.proxy, err = proxy.New(proxy.Options{TLS: ports, Socket: s.earlier.Socket, Inspector: sessions, Programs: s.programs})
	must(t, err)
	t.Cleanup(func() { s.proxy.Close() })
	s.proxy.SetRoute(proxy.Local())
	go s.proxy.ServeRW(ln)
	s.addr = ln.Addr().String()
	return s
}

// reset empties the schema test. The suite has statements that crash a server, or that do not end.
func reset(t *testing.T, all ...*mysqltest.Server) {
	for _, server := range all {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		kills, _ := table.Values[string](ctx, server.DB, "SELECT CONCAT('KILL ', id) FROM information_schema.processlist WHERE user = 'app'")
		for _, kill := range kills {
			server.DB.ExecContext(ctx, kill)
		}
		empty := []string{"CREATE DATABASE IF NOT EXISTS test", "ALTER DATABASE test READ ONLY 0", "DROP DATABASE test", "CREATE DATABASE test"}
		if err := table.Exec(ctx, server.DB, empty...); err != nil {
			t.Logf("restarting a server: %v", err)
			server.Kill()
			must(t, server.Restart(t.Context()))
			server.Exec(t, empty...)
		}
		cancel()
	}
}

// connect opens a client's session.
func connect(t *testing.T, address, schema string) (conn *sql.Conn, end func()) {
	db, err := sql.Open("mysql", "app@"+address+"/"+schema+"?multiStatements=true&collation=utf8mb4_0900_ai_ci")
	must(t, err)
	conn, err = db.Conn(t.Context())
	must(t, err)
	return conn, func() {
		conn.Close()
		db.Close()
	}
}

// Snapshots implements rehearsal.Pair. Nothing writes during a round.
func (s *servers) Snapshots(context.Context) (*rehearsal.Round, error) {
	var sockets []net.Conn
	round := &rehearsal.Round{Close: func() {
		for _, socket := range sockets {
			socket.Close()
		}
	}}
	open := func(server *mysqltest.Server, side *rehearsal.Side) error {
		socket, err := net.Dial("unix", server.Socket)
		if err != nil {
			return err
		}
		sockets = append(sockets, socket)
		*side = rehearsal.Side{Conn: client.New(socket, client.Options{ReadBuffer: 1 << 16, Secure: true, LegacyAuth: true}), Monitor: server.DB}
		if err := side.Conn.Handshake(client.Config{User: "root", Collation: 45}); err != nil {
			return err
		}
		return side.Conn.Exec("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
	}
	if err := errors.Join(open(s.earlier, &round.Baseline), open(s.later, &round.Candidate)); err != nil {
		round.Close()
		return nil, err
	}
	return round, nil
}
