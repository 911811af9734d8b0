package mysqld

import (
	"os"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestDatabaseCanBeDroppedAfterCrashDuringExport(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.KeyDir = t.TempDir()
	s := startServer(t, cfg)
	ctx := sqltest.Context(t)
	sqltest.SetWritable(t, s, true)
	conn, err := s.DB().Conn(ctx)
	noError(t, err)
	noError(t, table.Exec(ctx, conn, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY) ENCRYPTION = 'Y'", "FLUSH TABLES shop.t FOR EXPORT"))
	_, err = os.Stat(cfg.dataPath("shop/t.cfp"))
	noError(t, err, s.Kill())
	conn.Close()
	noError(t, s.Start(ctx))
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "DROP DATABASE shop")
	sqltest.Exec(t, s, "CREATE DATABASE shop")
}
