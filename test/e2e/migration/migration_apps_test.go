package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/php"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

var migrationApps = flag.Bool("migration-apps", false, "migrate WordPress and MediaWiki; see 'make migration-apps'")

// TestMigrateApplications installs WordPress and MediaWiki on MySQL 5.7, and migrates them while
// clients edit over HTTP. Only the database address changes in the applications.
func TestMigrateApplications(t *testing.T) {
	if !*migrationApps {
		testenv.RunBy(t, "migration-apps")
	}
	tree, err := php.Unpack(t.Context(), filepath.Join(t.TempDir(), "root"), "wordpress", "mediawiki", "mediawiki-classes")
	if err != nil {
		t.Fatal(err)
	}
	for _, target := range []string{"8.4", ""} {
		t.Run(cmp.Or(target, "default"), func(t *testing.T) {
			m := newMigration(t, migrationPlan{source: "5.7", target: target, members: 1, inCopy: noVictim, inCutOver: noVictim})
			sites := []*site{startSite(m, tree, "wordpress", wordPress{}), startSite(m, tree, "mediawiki", mediaWiki{})}
			phase := func(name string) {
				for _, s := range sites {
					s.awaitEdits(name, 5)
				}
			}
			m.ledger.write(m.from.addr)
			phase("before the import")
			// The import's check objects to this MyISAM table, because every wiki edit changes it.
			// Convert the table to InnoDB, as the check advises.
			m.from.server.Exec(t, "ALTER TABLE mediawiki.searchindex ENGINE = InnoDB")
			m.check()
			m.copy()
			phase("replicating")
			m.ledger.write(m.to.Nodes[0].RW)
			for _, s := range sites {
				s.useDatabase(m.to.Nodes[0].RW)
			}
			phase("at the cluster's address")
			m.catchUp()
			m.resetPasswords()
			m.cutOver()
			m.ledger.awaitWrite(m.to.Nodes[0].RW)
			m.requireEqual("the definitions", m.take(m.from.own, inventory.Definitions), m.admin, inventory.Definitions)
			m.from.kill()
			phase("without the source server")
			for _, s := range sites {
				s.verify()
			}
		})
	}
}

// application is a web application whose configuration reads the database address from a file.
type application interface {
	install(s *site, database string) error
	// edit stores a text, and returns the ID that the application assigns to it.
	edit(s *site, text string) (id string, err error)
	read(s *site, id string) (string, error)
}

// site is an installed application with a client that edits continuously.
type site struct {
	application
	t        *testing.T
	tree     php.Tree
	name     string // name of the application's package, schema and account
	dir, url string
	stop     func()

	mu       sync.Mutex
	edits    [][2]string // the ID and text of each acknowledged edit
	failures []error
}

func startSite(m *migration, tree php.Tree, name string, app application) *site {
	t := m.t
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	if err != nil {
		t.Fatal(err)
	}
	addr := net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[0]))
	s := &site{application: app, t: t, tree: tree, name: name, dir: t.TempDir(), url: "http://" + addr}
	m.from.server.Exec(t, "CREATE DATABASE "+name, "CREATE USER "+name+" IDENTIFIED BY '"+sourcePassword+"'", "GRANT ALL ON "+name+".* TO "+name)
	s.useDatabase(m.from.addr)

	server := tree.Command(t.Context(), "-d", "display_errors=0", "-S", addr, "-t", s.code())
	server.Env = append(server.Env, "MW_CONFIG_FILE="+filepath.Join(s.dir, "LocalSettings.php"))
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the server is killed when the test's context ends
	testenv.EventuallyNil(t, "the web server", func() error {
		_, err := s.request("/missing.txt", "", "")
		return err
	})
	if err := app.install(s, m.from.addr); err != nil {
		t.Fatalf("install %s: %v", name, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var client sync.WaitGroup
	client.Go(func() { s.editUntil(ctx) })
	s.stop = func() { cancel(); client.Wait() }
	t.Cleanup(s.stop)
	return s
}

func (s *site) code() string { return filepath.Join(s.tree.Root, "usr/share", s.name) }

func (s *site) addressFile() string { return filepath.Join(s.dir, "database") }

func (s *site) useDatabase(addr string) {
	next := s.addressFile() + ".new"
	if err := cmp.Or(os.WriteFile(next, []byte(addr), 0o600), os.Rename(next, s.addressFile())); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) editUntil(ctx context.Context) {
	n := 0
	for range retry.Every(ctx, 300*time.Millisecond) {
		n++
		text := fmt.Sprintf("Edit %d by Zoë 中文 👍 end", n)
		id, err := s.edit(s, text)
		s.mu.Lock()
		if err != nil {
			s.failures = append(s.failures, err)
		} else {
			s.edits = append(s.edits, [2]string{id, text})
		}
		s.mu.Unlock()
	}
}

func (s *site) awaitEdits(phase string, n int) {
	goal := 0
	testenv.EventuallyNil(s.t, "edits in "+s.name+" "+phase, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if goal = cmp.Or(goal, len(s.edits)+n); len(s.edits) < goal {
			return fmt.Errorf("%d edits; the last failures: %v", len(s.edits), s.failures[max(0, len(s.failures)-2):])
		}
		return nil
	})
}

// verify reads every acknowledged edit through the application.
func (s *site) verify() {
	s.stop()
	for _, edit := range s.edits {
		if page, err := s.read(s, edit[0]); err != nil || !strings.Contains(page, edit[1]) {
			s.t.Errorf("%s has lost edit %s, %q: got %.300q, %v", s.name, edit[0], edit[1], page, err)
		}
	}
	s.t.Logf("%s: read back %d acknowledged edits; %d requests failed: %v", s.name, len(s.edits), len(s.failures), s.failures)
}

// request sends a GET, or a POST if there is a body, and returns the response whatever its status.
func (s *site) request(path, contentType, body string) (string, error) {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", contentType)
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// post sends a POST request, matches the response against a pattern, and returns the first capture
// group.
func (s *site) post(path, contentType, body string, success *regexp.Regexp) (string, error) {
	text, err := s.request(path, contentType, body)
	if found := success.FindStringSubmatch(text); found != nil {
		return found[1], nil
	}
	return "", cmp.Or(err, fmt.Errorf("got %q", text[max(0, len(text)-400):]))
}

const (
	formType     = "application/x-www-form-urlencoded"
	sitePassword = "Site-password-12345"
)

type wordPress struct{}

var (
	wordPressInstalled = regexp.MustCompile(`(Success!)`)
	wordPressPosted    = regexp.MustCompile(`<param>\s*<value>\s*<string>([1-9]\d*)</string>`)
)

func (wordPress) install(s *site, _ string) error {
	config := fmt.Sprintf(`<?php
define('DB_HOST', file_get_contents('%s'));
define('DB_NAME', 'wordpress');
define('DB_USER', 'wordpress');
define('DB_PASSWORD', '%s');
define('DB_CHARSET', 'utf8mb4');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
`, s.addressFile(), sourcePassword)
	if err := os.WriteFile(filepath.Join(s.code(), "wp-config.php"), []byte(config), 0o600); err != nil {
		return err
	}
	form := url.Values{
		"weblog_title": {"Migration"}, "user_name": {"admin"}, "admin_email": {"admin@example.com"},
		"admin_password": {sitePassword}, "admin_password2": {sitePassword},
	}
	_, err := s.post("/wp-admin/install.php?step=2", formType, form.Encode(), wordPressInstalled)
	return err
}

func (wordPress) edit(s *site, text string) (string, error) {
	const call = `<?xml version="1.0" encoding="UTF-8"?><methodCall><methodName>wp.newPost</methodName><params>
<param><value><int>1</int></value></param><param><value>admin</value></param><param><value>%s</value></param><param><value><struct>
<member><name>post_status</name><value>publish</value></member><member><name>post_content</name><value>%s</value></member>
</struct></value></param></params></methodCall>`
	return s.post("/xmlrpc.php", "text/xml", fmt.Sprintf(call, sitePassword, text), wordPressPosted)
}

func (wordPress) read(s *site, id string) (string, error) {
	text, err := s.request("/index.php?rest_route=/wp/v2/posts/"+id, "", "")
	if err != nil {
		return "", err
	}
	var post struct{ Content struct{ Rendered string } }
	err = json.Unmarshal([]byte(text), &post)
	return post.Content.Rendered, err
}

type mediaWiki struct{}

var mediaWikiEdited = regexp.MustCompile(`"result":"Success".*"newrevid":(\d+)`)

func (mediaWiki) install(s *site, database string) error {
	out, err := s.tree.Command(s.t.Context(), filepath.Join(s.code(), "maintenance/install.php"), "--confpath", s.dir, "--server", s.url, "--scriptpath", "",
		"--dbserver", database, "--dbname", s.name, "--dbuser", s.name, "--dbpass",
		sourcePassword, "--pass", sitePassword, "Migration", "admin").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	file := filepath.Join(s.dir, "LocalSettings.php")
	settings, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	const more = "\n$wgDBserver = file_get_contents('%s');\n$wgRateLimits = [];\n$wgPingback = false;\n$wgCacheDirectory = '%s';\n"
	return os.WriteFile(file, fmt.Appendf(settings, more, s.addressFile(), s.dir), 0o600)
}

func (mediaWiki) edit(s *site, text string) (string, error) {
	form := url.Values{"action": {"edit"}, "format": {"json"}, "title": {fmt.Sprint("Page ", len(text))}, "text": {text + " [[Main Page]]"}, "token": {`+\`}}
	return s.post("/api.php", formType, form.Encode(), mediaWikiEdited)
}

func (mediaWiki) read(s *site, id string) (string, error) {
	return s.request("/index.php?action=raw&oldid="+id, "", "")
}
