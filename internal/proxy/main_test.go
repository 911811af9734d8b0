package proxy

import (
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/internal/proxy/programs"
)

// testLimit is the timeout for every wait in these tests, long enough for a busy machine.
const testLimit = 90 * time.Second

func TestMain(m *testing.M) {
	addWitnessToPipeline()
	code := m.Run()
	if mysqldErr == nil && mysqldReal != nil {
		mysqldReal.Close()
	}
	os.Exit(code)
}

// realServer is one mysqld on a Unix socket, shared by the tests of a run.
type realServer struct {
	*mysqltest.Server
	socket string
	ports  *pki.Ports
}

var (
	mysqldOnce sync.Once
	mysqldReal *realServer
	mysqldErr  error
)

// realMysqld returns the shared mysqld.
func realMysqld(tb testing.TB) *realServer {
	tb.Helper()
	testenv.NotShort(tb)
	mysqldOnce.Do(func() { mysqldReal, mysqldErr = startServer() })
	if mysqldErr != nil {
		tb.Fatal(mysqldErr)
	}
	return mysqldReal
}

// testPorts returns the certificates that the proxies and the real server share.
var testPorts = sync.OnceValue(func() *pki.Ports {
	ports, err := pki.New(pki.Options{Derive: derive, Cluster: "test"})
	if err != nil {
		panic(err)
	}
	return ports
})

func startServer() (*realServer, error) {
	ports := testPorts()
	server, err := mysqltest.Launch(context.Background(), mysqltest.Options{
		Args: []string{
			"--ssl-ca=../tls/ca.pem", "--ssl-cert=../tls/cert.pem", "--ssl-key=../tls/key.pem", // relative to the data directory
			"--performance-schema=OFF", "--skip-log-bin", "--max-connections=3000", "--local-infile=ON", "--loose-mysql-native-password=ON",
		},
		Params:      "multiStatements=true",
		BeforeStart: func(s *mysqltest.Server) error { return ports.ServerFiles(filepath.Join(s.Dir, "tls")) },
	})
	if err != nil {
		return nil, err
	}
	server.DB.SetMaxIdleConns(0) // keep no idle connections, because tests count the server's sessions
	s := &realServer{Server: server, socket: server.Socket, ports: ports}
	if err := s.prepare(); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// derive stands in for key derivation from the cluster secret.
func derive(label string) []byte {
	b := sha256.Sum256([]byte(label))
	return b[:]
}

// prepare creates a table and the accounts. Each password is the name of its account.
func (s *realServer) prepare() error {
	_, err := s.DB.Exec(`
		CREATE DATABASE t; CREATE TABLE t.k (id BIGINT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(200));
		INSERT INTO t.k (v) VALUES ('one'), ('two');
		CREATE USER sha2@localhost IDENTIFIED WITH caching_sha2_password BY 'sha2';
		CREATE USER old@localhost IDENTIFIED WITH sha256_password BY 'old';
		CREATE USER tls@localhost IDENTIFIED WITH caching_sha2_password BY 'tls' REQUIRE SSL;
		CREATE USER blank@localhost IDENTIFIED WITH caching_sha2_password BY '';
		GRANT ALL ON t.* TO sha2@localhost, old@localhost, tls@localhost, blank@localhost;
		GRANT PROCESS ON *.* TO sha2@localhost`)
	return err
}

// needsTLS implements Options.NeedsTLS with the query that the agent uses.
func (s *realServer) needsTLS(ctx context.Context, user string) bool {
	db, err := sql.Open("mysql", "root@unix("+s.socket+")/")
	if err != nil {
		return true
	}
	defer db.Close()
	n := 0
	err = db.QueryRowContext(ctx, "SELECT COUNT(*) FROM mysql.user WHERE user = ? AND (ssl_type <> '' OR plugin <> 'caching_sha2_password')", user).Scan(&n)
	return err != nil || n > 0
}

// withAccounts lets the proxy look up which accounts need TLS, and keep passwords.
func (s *realServer) withAccounts(opt *Options) {
	opt.NeedsTLS = s.needsTLS
	opt.Passwords = authcache.New()
}

// flushAuthCache empties the server's password cache, so that the next login to a
// caching_sha2_password account requires full authentication.
func (s *realServer) flushAuthCache(tb testing.TB) { s.exec(tb, "FLUSH PRIVILEGES") }

func (s *realServer) exec(tb testing.TB, query string) {
	tb.Helper()
	db, err := sql.Open("mysql", "root@unix("+s.socket+")/")
	if err != nil {
		tb.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(query); err != nil {
		tb.Fatal(err)
	}
	if strings.HasPrefix(query, "SET GLOBAL") {
		globalChanges.Add(1)
	}
}

// key reads the server's RSA key.
func (s *realServer) key() (*rsa.PrivateKey, error) {
	b, err := os.ReadFile(filepath.Join(s.DataDir, "private_key.pem"))
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(b)
	if block == nil {
		return nil, errors.New("no PEM")
	}
	if k, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return k, nil
	}
	k, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	return k.(*rsa.PrivateKey), nil
}

// node is a proxy with its two ports.
type node struct {
	*Proxy
	rw, ro string
}

func testOptions(socket string) Options {
	return Options{Socket: socket, SigningKeyFor: func(string) []byte { return hopSecret }, VerificationKeysOf: keysOfNodes(hopSecret),
		TLS: testPorts(), Node: 1, HoldLimit: testLimit, LoginLimit: testLimit}
}

// startNode starts a proxy without routes.
func startNode(tb testing.TB, opt Options) *node {
	tb.Helper()
	p, err := New(opt)
	if err != nil {
		tb.Fatal(err)
	}
	n := &node{Proxy: p}
	var done sync.WaitGroup
	for _, x := range []struct {
		addr  *string
		serve func(net.Listener) error
	}{{&n.rw, p.ServeRW}, {&n.ro, p.ServeRO}} {
		ln := listen(tb, "tcp", "127.0.0.1:0")
		*x.addr = ln.Addr().String()
		done.Go(func() { _ = x.serve(ln) })
	}
	tb.Cleanup(func() { _ = p.Close(); done.Wait() })
	return n
}

func listen(tb testing.TB, network, addr string) net.Listener {
	tb.Helper()
	ln, err := net.Listen(network, addr)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = ln.Close() })
	return ln
}

// masterNode starts a proxy that routes to the real server as the master.
func masterNode(tb testing.TB, change func(*Options)) (*node, *realServer) {
	tb.Helper()
	s := realMysqld(tb)
	opt := testOptions(s.socket)
	opt.Key = s.key
	if change != nil {
		change(&opt)
	}
	n := startNode(tb, opt)
	n.SetRoute(Local())
	n.SetLocal(true, "")
	return n, s
}

// openDB opens a connection pool. The user name also serves as the password.
func openDB(tb testing.TB, addr, user string, change func(*mysql.Config)) *sql.DB {
	tb.Helper()
	cfg := mysql.NewConfig()
	cfg.Net = "tcp"
	cfg.Addr = addr
	cfg.User = user
	cfg.Passwd = user
	cfg.DBName = "t"
	cfg.Timeout = testLimit
	cfg.AllowNativePasswords = false
	cfg.Logger = &mysql.NopLogger{}
	if user == "blank" {
		cfg.Passwd = ""
	}
	if change != nil {
		change(cfg)
	}
	c, err := mysql.NewConnector(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	db := sql.OpenDB(c)
	tb.Cleanup(func() { _ = db.Close() })
	return db
}

var hopSecret = []byte("the members' secret")

// keysOfNodes returns an Options.VerificationKeysOf function that accepts the given keys from nodes
// 1 and 2.
func keysOfNodes(keys ...[]byte) func(uint64) [][]byte {
	return func(node uint64) [][]byte {
		if node > 2 {
			return nil
		}
		return keys
	}
}

// withTracking enables session migration.
func (s *realServer) withTracking(tb testing.TB, opt *Options) {
	db, err := sql.Open("mysql", "root@unix("+s.socket+")/")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { db.Close() })
	sessions := sqladmin.SessionsOf(db)
	catalog := programs.New(programs.Source{Load: sessions.Programs, CatchUp: func(context.Context) error { return nil }})
	go catalog.Run(tb.Context())
	opt.Inspector, opt.Programs = sessions, catalog
	opt.Generation, opt.ConfirmInterval = testGeneration, time.Hour
}
