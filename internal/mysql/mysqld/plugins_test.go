package mysqld

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestOnlyAllowedComponentsCanBeInstalledAtRunTime(t *testing.T) {
	t.Parallel()
	const (
		errCannotOpenLibrary   = 1126
		errPermanentPlugin     = 1702
		errCannotLoadComponent = 3529
	)
	cfg := testConfig(t)
	cfg.Options = map[string]string{"plugin_load_add": "mysql_no_login.so", "mysql_no_login": "FORCE"}
	s := startServer(t, cfg)
	sqltest.SetWritable(t, s, true)
	for statement, codes := range map[string][]uint16{
		"INSTALL PLUGIN auth_socket SONAME 'auth_socket.so'":                            {errCannotOpenLibrary},
		"INSTALL COMPONENT 'file://component_audit_api_message_emit'":                   {errCannotOpenLibrary, errCannotLoadComponent},
		"CREATE FUNCTION service_release_locks RETURNS INT SONAME 'locking_service.so'": {errCannotOpenLibrary},
		"UNINSTALL PLUGIN clone":                                 {errPermanentPlugin},
		"INSTALL COMPONENT 'file://component_validate_password'": nil,
	} {
		if _, err := s.DB().ExecContext(sqltest.Context(t), statement); (err != nil || codes != nil) && !wire.HasCode(err, codes...) {
			t.Errorf("%s: %v, want one of the errors %v", statement, err, codes)
		}
	}
}
