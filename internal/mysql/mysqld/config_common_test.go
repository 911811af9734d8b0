package mysqld

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// Options such as the time zone and sql_mode must be equal on all members, or a failover would
// change the values that statements store. Apply sets these options on a running server where
// possible, and reports the options that need a restart.
func TestClusterWideOptionsAreAppliedToRunningServer(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.Options = map[string]string{"sql-mode": "ANSI", "default_time_zone": "Europe/Zurich"}
	s := openServer(t, cfg)
	s.Options.Configure(cfg.Options, "Asia/Tokyo")
	sqltest.Start(t, s) // the server must start although its time zone tables are empty
	hours := "SELECT TIMESTAMPDIFF(HOUR, UTC_TIMESTAMP(), NOW())"
	if n := sqltest.Scan[int](t, s, hours); n != 9 {
		t.Errorf("the server is %d hours off UTC, Tokyo is 9", n)
	}
	apply := func(again bool, want ...string) {
		t.Helper()
		if left, restart, err := s.Options.Apply(sqltest.Context(t)); err != nil || restart != again || !slices.Equal(left, want) {
			t.Errorf("left %q, restart %v, %v; want %q", left, restart, err, want)
		}
	}
	apply(false, "default_time_zone") // the zone is unknown, so a restart would not help
	s.Options.Configure(map[string]string{
		"sql_mode": "", "character_set_server": "latin1", "max_allowed_packet": "32M", "div_precision_increment": "7", "innodb_ft_min_token_size": "2",
	}, "UTC")
	apply(false, "time_zone", "innodb_ft_min_token_size")
	var mode, set, collation string
	var packet, precision int
	if err := s.QueryRow(sqltest.Context(t), "look", `SELECT @@GLOBAL.sql_mode, @@GLOBAL.character_set_server, @@GLOBAL.collation_server,
		@@GLOBAL.max_allowed_packet, @@GLOBAL.div_precision_increment`, &mode, &set, &collation, &packet, &precision); err != nil {
		t.Fatal(err)
	}
	if mode != "" || set != "latin1" || collation != "latin1_swedish_ci" || packet != 32<<20 || precision != 7 {
		t.Errorf("%q %s %s %d %d", mode, set, collation, packet, precision)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	apply(false)
	if n := sqltest.Scan[int](t, s, hours+" + (@@innodb_ft_min_token_size - 2)"); n != 0 {
		t.Errorf("after a new start: %d hours off UTC", n)
	}
	s.Options.Configure(nil, "UTC")
	apply(false, "default_time_zone", "innodb_ft_min_token_size")
	s.Options.Configure(map[string]string{"innodb_ft_min_token_size": "2"}, "UTC")

	// SetClusterWide is not limited to the options that must be equal on all members.
	s.Options.SetClusterWide(map[string]string{"long_query_time": "0.5", "slow_query_log": "", "sql_mode": "ANSI", "back_log": "77"})
	apply(true, "back_log")
	look := "SELECT CONCAT_WS(' ', @@GLOBAL.long_query_time, @@GLOBAL.slow_query_log, @@GLOBAL.sql_mode LIKE '%ANSI', @@back_log = 77)"
	if got := sqltest.Scan[string](t, s, look); got != "0.500000 1 1 0" {
		t.Errorf("the running server has %q", got)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	apply(false)
	if got := sqltest.Scan[string](t, s, look); got != "0.500000 1 1 1" {
		t.Errorf("after a new start it has %q", got)
	}
	if n, err := s.Sessions.Counters(sqltest.Context(t), "Questions", "Slow_queries", "Nonsense"); err != nil || n["Questions"] == 0 || len(n) != 2 {
		t.Errorf("the counters are %v, %v", n, err)
	}
	s.Options.SetClusterWide(nil)
	apply(true, "back_log")
	if got := sqltest.Scan[string](t, s, look); !strings.HasPrefix(got, "10.000000 0 ") {
		t.Errorf("after SetClusterWide(nil), it has %q", got)
	}
}

// The options max_binlog_cache_size and max_binlog_stmt_cache_size are never passed to the server,
// whether they come from the configuration file or from the cluster-wide settings.
func TestBinlogCacheSizeLimitsAreNotPassedToServer(t *testing.T) {
	o := &Options{cfg: Config{Options: map[string]string{"loose-max-binlog-cache-size": "1M", "binlog_cache_size": "1M"}}}
	for _, forAll := range []map[string]string{nil, {"max_binlog_stmt_cache_size": "4096"}} {
		o.SetClusterWide(forAll)
		if got, want := o.configured().Options, map[string]string{"binlog_cache_size": "1M"}; !maps.Equal(got, want) {
			t.Errorf("it starts with %q, want %q", got, want)
		}
	}
}

// Configure must keep the options that the node adds, such as the server certificate. Without that
// certificate, the server would generate its own CA, and no client could verify the node.
func TestConfigureKeepsNodeSpecificOptions(t *testing.T) {
	o := &Options{cfg: Config{Options: map[string]string{"ssl_cert": "/tls/cert.pem", "long_query_time": "1", "SQL-mode": "ANSI"}}}
	o.Configure(map[string]string{"sql_mode": "", "loose_max_allowed_packet": "32M", "long_query_time": "1", "require_secure_transport": "ON"}, "")
	want := map[string]string{"ssl_cert": "/tls/cert.pem", "long_query_time": "1", "sql_mode": "", "loose_max_allowed_packet": "32M"}
	if got := o.configured().Options; !maps.Equal(got, want) {
		t.Errorf("it starts with %q, want %q", got, want)
	}
}

func TestTimeZoneWorksWithoutSystemZoneinfoFiles(t *testing.T) {
	testenv.OnlyFull(t)
	t.Setenv("TZDIR", t.TempDir())
	s := openServer(t, testConfig(t))
	s.Options.Configure(nil, "America/New_York")
	sqltest.Start(t, s)
	for expression, want := range map[string]string{
		"FROM_UNIXTIME(1)":                      "1969-12-31 19:00:01",
		"FROM_UNIXTIME(1772953199)":             "2026-03-08 01:59:59",
		"FROM_UNIXTIME(1772953200)":             "2026-03-08 03:00:00",
		"UNIX_TIMESTAMP('2026-03-08 03:00:00')": "1772953200",
		"FROM_UNIXTIME(32519318400)":            "3000-06-30 20:00:00",
		"@@system_time_zone IN ('EST', 'EDT')":  "1",
	} {
		if got := sqltest.Scan[string](t, s, "SELECT CONCAT("+expression+")"); got != want {
			t.Errorf("%s = %s, want %s", expression, got, want)
		}
	}
}
