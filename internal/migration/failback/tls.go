package failback

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"path"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// errnoTLS is the error of a replica's receiver thread after a failed TLS handshake.
const errnoTLS = "2026"

// StoreCA writes the cluster's CA certificates to a file on the server's machine, and returns its
// path. A replica verifies its source only against such a file. The account needs the FILE privilege,
// and secure_file_priv must not be NULL.
func (s *Server) StoreCA(ctx context.Context, pem string) (file string, err error) {
	var dir sql.NullString
	err = s.db.QueryRowContext(ctx, "SELECT IF(@@secure_file_priv = '', @@datadir, NULLIF(@@secure_file_priv, 'NULL'))").Scan(&dir)
	if err != nil {
		return "", err
	}
	if !dir.Valid {
		return "", errors.New("secure_file_priv is NULL")
	}
	sum := sha256.Sum256([]byte(pem))
	file = path.Join(dir.String, fmt.Sprintf("phxsql-ca-%x.pem", sum[:8]))
	_, err = s.db.ExecContext(ctx, "SELECT ? INTO DUMPFILE ?", pem, file)
	if wire.IsServerError(err) && s.fileHolds(ctx, file, pem) { // an earlier command has written it
		return file, nil
	}
	return file, err
}

func (s *Server) fileHolds(ctx context.Context, file, text string) bool {
	var stored sql.NullString
	return s.db.QueryRowContext(ctx, "SELECT LOAD_FILE(?)", file).Scan(&stored) == nil && stored.String == text
}
