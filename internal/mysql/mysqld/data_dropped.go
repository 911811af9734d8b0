package mysqld

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

var (
	// plainDirectory matches the directory of a database whose name has only ASCII letters, digits,
	// underscores, and characters that MySQL encodes by their code point.
	plainDirectory = regexp.MustCompile(`^(\w|@[0-9a-f]{4})+$`)
	codePoint      = regexp.MustCompile(`@[0-9a-f]{4}`)
)

// removeDroppedDirectories removes the empty directories that belong to no database from the data
// directory of a running server. A clone keeps the directory of a database that was dropped while
// the clone was taken. A later CREATE DATABASE with that name would fail with error 3678.
// It runs at each start, which includes the first one of a clone or a restored backup.
func removeDroppedDirectories(ctx context.Context, q table.Queryer, data string) error {
	databases, err := table.Values[string](ctx, q, "SELECT schema_name FROM information_schema.schemata")
	if err != nil {
		return fmt.Errorf("list databases: %w", err)
	}
	entries, err := os.ReadDir(data)
	if err != nil {
		return fmt.Errorf("list database directories: %w", err)
	}
	known := map[string]bool{}
	for _, name := range databases {
		known[strings.ToLower(name)] = true
	}
	for _, e := range entries {
		if e.IsDir() && isDropped(e.Name(), known) {
			os.Remove(filepath.Join(data, e.Name())) // this fails unless the directory is empty
		}
	}
	return nil
}

// isDropped reports whether a directory is named like a database that does not exist. The keys of
// the map are the names of the databases, in lowercase.
func isDropped(directory string, databases map[string]bool) bool {
	name := codePoint.ReplaceAllStringFunc(directory, func(code string) string {
		n, _ := strconv.ParseUint(code[1:], 16, 16)
		return string(rune(n))
	})
	return plainDirectory.MatchString(directory) && !databases[strings.ToLower(name)]
}
