package mysqld

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// An option that mysqld rejects would take the node down at its next restart, so Validate runs
// mysqld to check the options in advance.
func TestValidateReportsMysqldErrors(t *testing.T) {
	for name, tt := range map[string]struct {
		options map[string]string
		want    string
	}{
		"fine":          {map[string]string{"sql_mode": "", "skip_show_database": "", "long_query_time": "0.5"}, ""},
		"unknown":       {map[string]string{"slow_query_logfile": "slow.log"}, "slow_query_logfile"},
		"value":         {map[string]string{"sql_mode": "ANSY"}, "ANSY"},
		"plugin":        {map[string]string{"plugin_load_add": "nosuch.so"}, "nosuch.so"},
		"character set": {map[string]string{"character_set_server": "utf9"}, "utf9"},
	} {
		t.Run(name, func(t *testing.T) {
			c := testConfig(t)
			c.Dir, c.Options = filepath.Join(c.Dir, "absent"), tt.options
			err := c.Validate(sqltest.Context(t))
			if (tt.want == "" && err != nil) || (tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want))) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

// CheckOption must refuse options that would keep the server from starting, or would break the
// cluster's guarantees.
func TestHarmfulOptionsAreRefusedWithAReason(t *testing.T) {
	for _, o := range [][3]string{
		{"innodb_log_group_home_dir", "/redo", "data directory"},
		{"innodb-undo-directory", "/undo", "data directory"},
		{"innodb_data_file_path", "/fast/ibdata1:12M:autoextend", "data directory"},
		{"replica_exec_mode", "IDEMPOTENT", "stop on errors"},
		{"slave_exec_mode", "idempotent", "stop on errors"},
		{"plugin_load_add", "auth_socket.so", "socket"},
		{"plugin_load_add", "audit=adt_null.so;auth_socket=auth_socket.so", "socket"},
		{"plugin-load-add", "validate_password.so", "agent's accounts"},
		{"require_secure_transport", "yes", "write ON or OFF"},
		{"default_storage_engine", "MyISAM", "InnoDB"},
		{"loose-utility-user", "admin@%", "Percona"},
		{"utility_user_password", "secret", "Percona"},
		{"kill_idle_transaction", "60", "Percona"},
		{"innodb_corrupt_table_action", "salvage", "damaged pages"},
		{"loose-innodb-corrupt-table-action", "2", "damaged pages"},
		{"innodb_ft_ignore_stopwords", "", "full-text"},
		{"enforce_storage_engine", "MyISAM", "InnoDB"},
		{"thread_handling", "pool-of-threads", "thread pool"},
		{"skip_percona_telemetry_disable", "", "Percona"},
		{"plugin_load_add", "rocksdb=ha_rocksdb.so", "InnoDB"},
		{"rocksdb_datadir", "/rocks", "InnoDB"},
		{"validate_config", "ON", "instead of serving"},
		{"innodb_undo_dir", "/undo", "full name"},
	} {
		if err := CheckOption(o[0], o[1]); err == nil || !strings.Contains(err.Error(), o[2]) {
			t.Errorf("%s=%s: %v", o[0], o[1], err)
		}
	}
	for _, o := range [][2]string{
		{"replica_exec_mode", "STRICT"}, {"require_secure_transport", "OFF"}, {"require_secure_transport", "ON"}, {"default_storage_engine", "innodb"},
		{"plugin_load_add", "rewriter.so"}, {"innodb_data_file_path", "ibdata1:12M:autoextend"},
	} {
		if err := CheckOption(o[0], o[1]); err != nil {
			t.Errorf("%s=%s: %v", o[0], o[1], err)
		}
	}
}

// Server options that users configure for accounts and sessions must not affect the agent.
// Otherwise the server would not start, or the agent's statements would time out or never commit.
func TestSessionOptionsDoNotAffectAgent(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.Options = map[string]string{
		"password_history": "3", "password_reuse_interval": "30", "max_user_connections": "1",
		"sql_mode": "", "max_execution_time": "1", "autocommit": "OFF", "transaction_read_only": "ON", "completion_type": "CHAIN",
		"init_connect": `SET @a = "#x", @b = 'it\'s "#', @c = "\\" `,
	}
	s := startServer(t, cfg)
	if text := sqltest.Scan[string](t, s, "SELECT @@GLOBAL.init_connect"); text != cfg.Options["init_connect"] {
		t.Errorf("init_connect is %q", text)
	}
	if n := sqltest.Scan[int](t, s, "SELECT SLEEP(0.05) + COUNT(*) FROM information_schema.columns a"); n < 1000 {
		t.Errorf("a statement of the agent was cut short: %d", n)
	}
	if mode := sqltest.Scan[string](t, s, "SELECT @@GLOBAL.sql_mode"); mode != "" {
		t.Errorf("sql_mode is %q", mode)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s) // a second start uses the same agent password
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (id INT PRIMARY KEY)")
	sqltest.Exec(t, s, "INSERT INTO d.t VALUES (1)")
	if n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t"); n != 1 {
		t.Errorf("%d rows: the agent's sessions do not commit", n)
	}
}
