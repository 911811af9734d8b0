package sqladmin

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// movedFunctions lists the MySQL components that provide formerly built-in functions. Since MySQL
// 9.6, MD5(), SHA1() and SHA() are in a component, and older applications need them. The agent
// installs the components, because INSTALL COMPONENT is not replicated and clients may not run it.
var movedFunctions = []string{"component_classic_hashing"}

// InstallFunctions installs each component in movedFunctions, if this MySQL version includes it and
// it is not installed yet. It affects only this server, which must be read-only and not
// replicating. Failures are only logged.
func (s *Admin) InstallFunctions(ctx context.Context) {
	var dir string
	if err := s.QueryRow(ctx, "read the plugin directory", "SELECT @@GLOBAL.plugin_dir", &dir); err != nil {
		s.cfg.Logger.Warn("functions not installed", telemetry.KeyError, err)
		return
	}
	for _, name := range movedFunctions {
		if _, err := os.Stat(filepath.Join(dir, name+".so")); err != nil {
			continue // this MySQL version has no such component
		}
		urn := "file://" + name
		var known int
		err := s.QueryRow(ctx, "look for a component", "SELECT COUNT(*) FROM mysql.component WHERE component_urn = '"+urn+"'", &known)
		if err == nil && known == 0 {
			err = s.Local.Write(ctx, func(conn *sql.Conn) error {
				return ExecOn(ctx, conn, "install component", "INSTALL COMPONENT '"+urn+"'")
			})
		}
		if err != nil {
			s.cfg.Logger.Warn("functions not installed", telemetry.KeyName, name, telemetry.KeyError, err)
		}
	}
}
