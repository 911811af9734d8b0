package systemd

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

var s3Server = flag.String("s3", "", "the program minio; see 'make test-deploy'")

const (
	productionPage = "../../docs/recipes/production.md"
	encryptedPage  = "../../docs/recipes/encrypted-cluster.md"
	// mountKeyVolume does what the recipe leaves to its reader, who has a real disk. A container has no block
	// devices, so the volume is an overlay, like its root file system.
	mountKeyVolume = "mkdir -p /mnt/keys /run/keys/lower /run/keys/upper /run/keys/work; " +
		"mount -t overlay -o lowerdir=/run/keys/lower,upperdir=/run/keys/upper,workdir=/run/keys/work keys /mnt/keys"
)

// reader follows the recipes on the operator's machine, and verifies the results by other means
// than the recipes' commands.
type reader struct {
	*site
	services *services
	marker   string         // the text of the rows that the test writes
	rows     []string       // all items that shop.orders must have
	roots    *x509.CertPool // only the operator's CA
	password string         // that of the application
	pids     string         // the processes of the nodes before the certificates are renewed
}

// actions are what the test does around the commands of one section. Either can be nil.
type actions struct{ before, after func(*testing.T) }

func TestDeployRecipesWorkAsPrinted(t *testing.T) {
	if *s3Server == "" {
		testenv.RunBy(t, "test-deploy")
	}
	r := &reader{site: newSite(t), marker: rand.Text()}
	r.services = startServices(t, r.site)
	r.follow(t, productionPage, map[string]actions{
		"Before you begin":                      {before: r.provideSecrets},
		"3. Create the cluster":                 {after: r.expectZones},
		"4. Create the application's account":   {after: r.expectAccount},
		"6. Set up alerts":                      {after: r.expectTestAlerts},
		"7. Switch over, and check the cluster": {after: r.expectSwitchover},
		"Renew the certificates":                {before: func(t *testing.T) { r.pids = r.processes(t) }, after: r.expectRenewal},
	})
	r.follow(t, encryptedPage, map[string]actions{
		"1. Prepare the hosts":           {before: r.mountKeyVolumes},
		"2. Give the nodes their keys":   {before: r.expectPlainFiles},
		"3. Encrypt the existing tables": {after: r.expectEncryptedFiles},
		"5. When a host is lost":         {before: r.loseMaster},
		"6. Replace the host":            {before: r.prepareReplacement},
		"7. Check the cluster":           {after: r.expectReplacement},
	})
}

// follow runs every shell block of a page once, in order, and saves its TOML block as cluster.toml.
func (r *reader) follow(t *testing.T, page string, bySection map[string]actions) {
	t.Helper()
	blocks := testenv.Blocks(t, page)
	var sections []string
	for _, block := range blocks {
		sections = append(sections, block.Heading)
	}
	for section := range bySection {
		if !slices.Contains(sections, section) {
			t.Fatalf("%s has no section %q with a code block", page, section)
		}
	}
	for _, section := range slices.Compact(sections) {
		own := slices.DeleteFunc(slices.Clone(blocks), func(b testenv.Block) bool { return b.Heading != section })
		if !t.Run(section, func(t *testing.T) { r.followSection(t, own, bySection[section]) }) {
			t.FailNow()
		}
	}
}

func (r *reader) followSection(t *testing.T, blocks []testenv.Block, a actions) {
	if a.before != nil {
		a.before(t)
	}
	for _, block := range blocks {
		switch block.Language {
		case "sh":
			r.operator.run(t, block.Text)
		case "toml":
			r.operator.writeFile(t, "cluster.toml", block.Text)
		}
	}
	if a.after != nil {
		a.after(t)
	}
}

func (r *reader) provideSecrets(t *testing.T) {
	credentials := testenv.BlockWith(t, productionPage, "aws_access_key_id")
	r.operator.writeFile(t, "credentials", strings.NewReplacer("YOUR_ACCESS_KEY", s3test.ID, "YOUR_SECRET_KEY", s3test.Secret).Replace(credentials))
	r.operator.writeFile(t, "webhook.url", "https://alerts.example.com/webhook\n")
	r.operator.writeFile(t, "heartbeat.url", "https://alerts.example.com/heartbeat\n")
}

func (r *reader) expectZones(t *testing.T) {
	r.operator.run(t, "phxsql config set consensus.lease 3s") // the nodes share one busy machine
	r.expectMembers(t, "1 db1 voter, 2 db2 voter, 3 db3 voter,")
	for i, zone := range []string{"east", "west", "north"} {
		r.hosts[i].run(t, `grep '^zone = "`+zone+`"' /etc/phxsql/node.toml`)
	}
}

// application returns the settings of a client that has the application's password, and trusts only
// the operator's CA.
func (r *reader) application(host *machine, port int) *mysql.Config {
	c := mysql.NewConfig()
	c.Addr = fmt.Sprintf("%s:%d", host.clientAddr, port)
	c.User, c.Passwd = "shop_web", r.password
	c.TLS = &tls.Config{RootCAs: r.roots, ServerName: host.name}
	c.ReadTimeout = commandTimeout
	return c
}

// queryOnce runs a statement on a new connection, and returns the first column of its result.
func queryOnce(t *testing.T, c *mysql.Config, statement string) (values []string, _ error) {
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	rows, err := db.QueryContext(t.Context(), statement)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for value := ""; rows.Next() && rows.Scan(&value) == nil; {
		values = append(values, value)
	}
	return values, rows.Err()
}

// insertMarker writes a row through a host, whose certificate the client verifies.
func (r *reader) insertMarker(t *testing.T, host *machine) {
	t.Helper()
	item := fmt.Sprint(r.marker, len(r.rows))
	if _, err := queryOnce(t, r.application(host, 3306), "INSERT INTO shop.orders (item) VALUES ('"+item+"')"); err != nil {
		t.Fatalf("write through %s: %v", host.name, err)
	}
	r.rows = append(r.rows, item)
}

func (r *reader) expectAccount(t *testing.T) {
	r.password = r.operator.run(t, "cat shop_web.password")
	r.roots = x509.NewCertPool()
	r.roots.AppendCertsFromPEM([]byte(r.operator.run(t, "cat ca.pem")))
	r.rows = append(r.rows, "first order")
	for _, host := range r.hosts[:3] {
		r.insertMarker(t, host)
		c := r.application(host, 3306)
		if _, err := queryOnce(t, c, "DROP TABLE shop.orders"); !errors.Is(err, &mysql.MySQLError{Number: 1142}) {
			t.Errorf("DDL through %s: %v", host.name, err)
		}
		c.TLS = nil
		if _, err := queryOnce(t, c, "SELECT 1"); !errors.Is(err, &mysql.MySQLError{Number: 3159}) {
			t.Errorf("a login without TLS on %s: %v", host.name, err)
		}
	}
}

func (r *reader) expectTestAlerts(t *testing.T) {
	for _, host := range r.hosts[:3] {
		r.services.awaitMessage(t, "the test alert of "+host.name, func(m message) bool { return m.Event == "test" && m.Sender == host.name })
	}
	if n := r.services.countHeartbeats(); n < 3 {
		t.Errorf("three members have called the heartbeat URL %d times", n)
	}
}

// master returns the host name of the mysqld that accepts writes.
func (r *reader) master(t *testing.T) string {
	t.Helper()
	names, err := queryOnce(t, r.application(r.hosts[0], 3306), "SELECT @@hostname")
	if err != nil {
		t.Fatal(err)
	}
	return names[0]
}

func (r *reader) expectSwitchover(t *testing.T) {
	r.rows = append(r.rows, "second order")
	r.services.awaitMessage(t, "the alert about the switchover", func(m message) bool {
		return slices.ContainsFunc(m.Events, func(e event) bool { return e.Kind == "switchover" && e.From != e.Member })
	})
}

// expectRenewal checks that each host presents the certificate that the operator has now.
func (r *reader) expectRenewal(t *testing.T) {
	for _, host := range r.hosts[:3] {
		renewed, _ := pem.Decode([]byte(r.operator.run(t, "cat "+host.name+".pem")))
		c := r.application(host, 3306)
		c.TLS.VerifyConnection = func(state tls.ConnectionState) error {
			if !bytes.Equal(state.PeerCertificates[0].Raw, renewed.Bytes) {
				return errors.New("the host presents another certificate")
			}
			return nil
		}
		testenv.EventuallyNil(t, "the new certificate of "+host.name, func() error {
			_, err := queryOnce(t, c, "SELECT 1")
			return err
		})
	}
	if now := r.processes(t); now != r.pids {
		t.Errorf("the processes were\n%sand are\n%s", r.pids, now)
	}
}

func (r *reader) mountKeyVolumes(t *testing.T) {
	for _, host := range r.hosts[:3] {
		host.run(t, mountKeyVolume)
	}
}

// filesWithMarker lists the node's files that contain the text of the test's rows. A file that the
// node deletes during the search is no error.
func (r *reader) filesWithMarker(t *testing.T, host *machine) string {
	t.Helper()
	return host.run(t, "test -f /var/lib/phxsql/mysqld/data/shop/orders.ibd; "+
		"grep -rlsF -D skip --exclude-dir=.cache "+r.marker+" /var/lib/phxsql /etc/phxsql /mnt/keys || true")
}

// expectPlainFiles shows that the search finds the rows while they are not encrypted.
func (r *reader) expectPlainFiles(t *testing.T) {
	for _, host := range r.hosts[:3] {
		if r.filesWithMarker(t, host) == "" {
			t.Errorf("no file on %s has the rows", host.name)
		}
	}
}

func (r *reader) expectEncryptedFiles(t *testing.T) {
	r.insertMarker(t, r.hosts[0])
	for _, host := range r.hosts[:3] {
		r.expectEncrypted(t, host)
	}
}

// expectEncrypted checks that a host's own mysqld has all rows, and that none of its files shows them.
func (r *reader) expectEncrypted(t *testing.T, host *machine) {
	t.Helper()
	c := r.application(host, 3307)
	testenv.EventuallyNil(t, "all rows on "+host.name, func() error {
		rows, err := queryOnce(t, c, "SELECT item FROM shop.orders WHERE @@hostname = '"+host.name+"' ORDER BY id")
		if err == nil && !slices.Equal(rows, r.rows) {
			return fmt.Errorf("the rows are %q, want %q", rows, r.rows)
		}
		return err
	})
	if files := r.filesWithMarker(t, host); files != "" {
		t.Errorf("%s has unencrypted rows in:\n%s", host.name, files)
	}
}

// loseMaster destroys db3 when it is the master, just after it has acknowledged a row.
func (r *reader) loseMaster(t *testing.T) {
	db3 := r.hosts[2]
	if r.master(t) != db3.name {
		r.operator.run(t, "phxsql switchover --to db3")
	}
	r.insertMarker(t, db3)
	db3.destroy(t)
	r.services.awaitMessage(t, "the alert about db3", func(m message) bool { return slices.Contains(m.Problems, problem{"unreachable", "db3"}) })
	r.insertMarker(t, r.hosts[0])
}

// prepareReplacement first tries the recipe's command without a certificate, and without a key volume.
func (r *reader) prepareReplacement(t *testing.T) {
	db4 := r.hosts[3]
	replace := testenv.BlockWith(t, encryptedPage, "--replace")
	r.operator.refuse(t, replace, "db4.pem")
	r.operator.refuse(t, "sh issue-certificate.sh db4; "+replace, "same volume")
	db4.run(t, "mkdir /mnt/keys; mount -t tmpfs -o mode=755 keys /mnt/keys")
	r.operator.refuse(t, replace, "unreadable after a reboot")
	db4.run(t, "umount /mnt/keys")
	db4.expectBlank(t)
	db4.run(t, mountKeyVolume)
}

func (r *reader) expectReplacement(t *testing.T) {
	db4 := r.hosts[3]
	r.expectMembers(t, "1 db1 voter, 2 db2 voter, 4 db4 voter,")
	r.insertMarker(t, db4)
	r.expectEncrypted(t, db4)
	db4.run(t, `grep '^zone = "north"' /etc/phxsql/node.toml; find /mnt/keys/phxsql -type f | grep .`)
	db4.run(t, "/usr/local/bin/phxsql backup list | grep 'full backups: [1-9]'") // the node reads the bucket with its own credentials
	r.operator.run(t, "cat cluster.toml; phxsql deploy --deployment cluster.toml >output; grep 'The hosts need no change' output")
}
