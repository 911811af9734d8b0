package migration

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// withoutTLS is the flag for a source that lacks TLS, as the tests' MySQL 5.7 and MariaDB do.
const withoutTLS = "--tls=false"

// tlsFlag returns the flag --tls for a source of a series.
func tlsFlag(series string) string {
	if series == "5.7" || series == mariaDBSeries {
		return withoutTLS
	}
	return "--tls="
}

// caFingerprint returns the fingerprint of the CA that the server has generated.
func (o *sourceServer) caFingerprint() string {
	o.t.Helper()
	text, err := os.ReadFile(filepath.Join(o.dataDir(), "ca.pem"))
	fixture.NoError(o.t, err)
	block, _ := pem.Decode(text)
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(block.Bytes)), " ", ":")
}

func (o *sourceServer) dataDir() (dir string) {
	o.t.Helper()
	fixture.NoError(o.t, o.DB.QueryRow("SELECT @@datadir").Scan(&dir))
	return dir
}

// stopsWith ends the import's sessions on the source, and waits until its status contains a text.
func (m importFixture) stopsWith(text string) {
	m.t.Helper()
	var ids string
	fixture.NoError(m.t, m.source.DB.QueryRow("SELECT IFNULL(GROUP_CONCAT(id), '') FROM information_schema.processlist WHERE user = 'mover'").Scan(&ids))
	for id := range strings.SplitSeq(ids, ",") {
		_, _ = m.source.DB.Exec("KILL " + id) // the session may have ended
	}
	testenv.EventuallyNil(m.t, text, func() error {
		if out := m.run("import", "status"); !strings.Contains(out, text) {
			return fmt.Errorf("the status is %s", out)
		}
		return nil
	})
}

// An import neither falls back to plain text nor accepts another certificate, and neither do the
// sessions that it relays, or the rollback that follows it.
func TestImportNoticesAnotherCertificate(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	source := newSource(t, mysqltest.Template{}, "--secure-file-priv="+t.TempDir(), "--sql-mode=", "--character-set-server=latin1")
	source.exec("CREATE DATABASE shop", importedTable, "INSERT INTO shop.t VALUES (1, 'a')")
	m := startImport(t, fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease + withBalancer}), source)
	from, first := "mover@"+source.Addr, source.caFingerprint()
	if out := m.run("import", "status"); !strings.Contains(out, first) {
		t.Errorf("the status lacks the fingerprint %s:\n%s", first, out)
	}
	m.checkRelayedLogins()

	source.exec("SET GLOBAL ssl_cert = 'missing.pem', GLOBAL ssl_key = 'missing.pem'", "ALTER INSTANCE RELOAD TLS NO ROLLBACK ON ERROR")
	m.stopsWith("import trust --tls false")
	m.logsIn("anywhere", "10.1.2.3", "false", "does not offer TLS")
	m.refused("add --tls false", "import", "--source", from, "--check")

	formerCA := filepath.Join(source.dataDir(), "former-ca.pem")
	fixture.NoError(t, os.Rename(filepath.Join(source.dataDir(), "ca.pem"), formerCA))
	for _, name := range []string{"server-cert.pem", "server-key.pem"} { // the server generates new ones
		fixture.NoError(t, os.Remove(filepath.Join(source.dataDir(), name)))
	}
	source.start()
	source.exec("INSERT INTO shop.t VALUES (2, 'b')")
	second := source.caFingerprint()
	m.stopsWith("certificate has changed: it presents the CA with the SHA-256 fingerprint " + second)
	m.has(allRows, "1a")
	m.logsIn("anywhere", "10.1.2.3", "skip-verify", "certificate has changed")
	m.refused("not "+first, "import", "trust", first)
	m.refused("certificate", "import", "trust", "--tls", "true")
	m.refused("specify the source server's CA", "import", "trust", "--tls-ca", formerCA)
	m.refused("specify the source server's CA", "import", "--source", from, "--tls-ca", formerCA, "--check")
	m.run("import", "trust", second)
	m.agrees(allRows)

	m.has("SELECT CONCAT(@@GLOBAL.sql_mode, '/', @@GLOBAL.collation_server)", "/latin1_swedish_ci")
	source.exec("SET GLOBAL require_secure_transport = ON, GLOBAL div_precision_increment = 6")
	m.refused("div_precision_increment, require_secure_transport", "import", "finish")
	source.exec("SET GLOBAL require_secure_transport = OFF, GLOBAL div_precision_increment = DEFAULT")
	m.run("import", "finish")
	m.refused("cannot connect to the cluster with TLS",
		"import", "failback", "start", "--source", from, "--cluster-ca", filepath.Join(source.dataDir(), "ca.pem"))
	for range 2 { // the second command finds the file that the first has stored
		m.run("import", "failback", "start", "--source", from)
	}
	var ca string
	fixture.NoError(t, source.DB.QueryRow("SELECT ssl_ca FROM mysql.slave_master_info").Scan(&ca))
	if !strings.Contains(ca, "phxsql-ca-") {
		t.Errorf("the source verifies the cluster with %q", ca)
	}
	source.exec("SET GLOBAL ssl_cert = 'client-cert.pem', GLOBAL ssl_key = 'client-key.pem'", "ALTER INSTANCE RELOAD TLS")
	m.refused("certificate has changed", "import", "failback", "finish", "--source", from)
}
