package mysqld

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// Plain describes the unencrypted files of a running server that an operator can get rid of, except for tables.
// PlainCopies describes the copies of its data.
func (e *Encryption) Plain(ctx context.Context) ([]string, error) {
	var all []string
	for _, list := range []func(context.Context) ([]string, error){
		e.plainData, e.plainLogs, e.plainPages, e.plainSystem, e.queryLogs, e.plainTemporary, e.plainKeyring,
	} {
		some, err := list(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// plainData reads the headers of the files, so it also finds those that belong to no table.
func (e *Encryption) plainData(context.Context) ([]string, error) {
	reportedElsewhere := []string{dictionaryName, "mysql/slow_log.CSV", "mysql/general_log.CSV"}
	file, err := firstPlainFile(e.cfg.path(dataName), rowFiles, reportedElsewhere)
	if file == "" {
		return nil, err
	}
	return []string{"MySQL's data files, such as " + file}, nil
}

func (e *Encryption) plainLogs(ctx context.Context) ([]string, error) {
	var kinds string
	err := e.QueryRow(ctx, "check the encryption of logs", `SELECT CONCAT_WS(', ', IF(@@binlog_encryption, NULL, 'binary, relay'),
		IF(@@innodb_redo_log_encrypt, NULL, 'redo'), IF(@@innodb_undo_log_encrypt, NULL, 'undo'))`, &kinds)
	if kinds == "" {
		return nil, err
	}
	return []string{"MySQL's logs (" + kinds + ")"}, err
}

func (e *Encryption) plainPages(ctx context.Context) ([]string, error) {
	found := e.cfg.hasPlainUndo() || exists(e.cfg.dataPath(plainRedoName))
	files, err := e.doublewriteFiles(ctx)
	for _, path := range files {
		if !found && err == nil {
			found, err = doublewriteHasUserRows(path, e.cfg.path(dataName))
		}
	}
	if !found && err == nil {
		_, found, err = e.findInSystem(ctx, innodb.ChangeBufferHasEntries)
	}
	if !found {
		return nil, err
	}
	return []string{"old pages in InnoDB's recovery files or change buffer (" + e.erasureAdvice() + ")"}, err
}

// plainSystem examines the system tablespace, which MySQL neither encrypts nor shrinks.
func (e *Encryption) plainSystem(ctx context.Context) ([]string, error) {
	name, found, err := e.findInSystem(ctx, innodb.SystemHasRows)
	if !found {
		return nil, err
	}
	return []string{"current or former tables in " + name + " (move them out, and import the data into a new cluster)"}, nil
}

// findInSystem returns the name of the first file of the system tablespace that matches.
func (e *Encryption) findInSystem(ctx context.Context, matches func(path string) (bool, error)) (name string, found bool, err error) {
	names, err := e.systemFiles(ctx)
	for _, name := range names {
		if found, err := matches(e.cfg.dataPath(name)); found || err != nil {
			return name, found, err
		}
	}
	return "", false, err
}

// systemFiles returns the names of the system tablespace's files, which are in the data directory.
func (e *Encryption) systemFiles(ctx context.Context) (names []string, err error) {
	var files string
	if err := e.QueryRow(ctx, "find the system tablespace", "SELECT @@innodb_data_file_path", &files); err != nil {
		return nil, err
	}
	for file := range strings.SplitSeq(strings.TrimSuffix(files, ";"), ";") {
		name, _, _ := strings.Cut(file, ":")
		names = append(names, name)
	}
	return names, nil
}

// queryLogs includes the files that were written under another name of the host.
func (e *Encryption) queryLogs(ctx context.Context) (plain []string, err error) {
	files, err := filesIn(e.cfg.path(dataName), "*")
	if err != nil {
		return nil, err
	}
	files = slices.DeleteFunc(files, func(path string) bool { return !isQueryLog(path) })
	for _, log := range []struct{ option, table string }{{"slow_query_log", "slow_log"}, {"general_log", "general_log"}} {
		var on bool
		var file string
		if err := e.QueryRow(ctx, "check the query logs", "SELECT @@"+log.option+", @@"+log.option+"_file", &on, &file); err != nil {
			return nil, err
		}
		own := []string{e.cfg.resolve(file), e.cfg.resolve(file + ".1")}
		files = slices.DeleteFunc(files, func(path string) bool { return slices.Contains(own, path) })
		if on {
			plain = append(plain, "MySQL's "+log.option+" (turn it off)")
			continue
		}
		files = append(files, own...)
		if hasContent(e.cfg.dataPath("mysql/" + log.table + ".CSV")) {
			plain = append(plain, "mysql."+log.table+" (truncate it)")
		}
	}
	for _, path := range files {
		if hasContent(path) {
			plain = append(plain, path+" (delete it)")
		}
	}
	return plain, nil
}

// temporaryPaths returns where the server writes its temporary files, which it cannot encrypt.
func (e *Encryption) temporaryPaths(ctx context.Context) (own, elsewhere []string, err error) {
	var list string
	err = e.QueryRow(ctx, "find the temporary files", `SELECT CONCAT_WS(':', @@tmpdir, NULLIF(@@GLOBAL.innodb_tmpdir, ''), @@innodb_temp_tablespaces_dir,
		SUBSTRING_INDEX(@@innodb_temp_data_file_path, ':', 1))`, &list)
	if err != nil {
		return nil, nil, err
	}
	dir, err := filepath.EvalSymlinks(e.cfg.Dir)
	if err != nil {
		return nil, nil, err
	}
	for path := range strings.SplitSeq(list, ":") {
		if path, err = filepath.EvalSymlinks(e.cfg.resolve(path)); err != nil {
			return nil, nil, err
		}
		if strings.HasPrefix(path, dir+"/") && datadir.SameVolume(path, dir) {
			own = append(own, path)
		} else {
			elsewhere = append(elsewhere, path)
		}
	}
	return own, elsewhere, nil
}

func (e *Encryption) plainTemporary(ctx context.Context) ([]string, error) {
	if own, _, err := e.temporaryPaths(ctx); len(own) == 0 {
		return nil, err
	}
	return []string{"MySQL's temporary tables and sort files (set engine.options.tmpdir to a tmpfs or an encrypted file system)"}, nil
}

// plainKeyring reports the file from which the node has copied the user's master keys. They still open the tables.
func (e *Encryption) plainKeyring(context.Context) ([]string, error) {
	path := e.formerKeyring.Load()
	if path == nil || !hasContent(*path) || !datadir.SameVolume(*path, e.cfg.Dir) {
		return nil, nil
	}
	return []string{"the former keyring " + *path + " (move it to another volume, and run 'phxsql encryption rotate')"}, nil
}

// Unencryptable describes the other files on disk that can hold column values, and that MySQL cannot encrypt.
func (e *Encryption) Unencryptable(ctx context.Context) (plain []string, err error) {
	_, elsewhere, err := e.temporaryPaths(ctx)
	if err != nil {
		return nil, err
	}
	onDisk := func(path string) bool { return !datadir.InMemory(path) }
	if slices.ContainsFunc(elsewhere, onDisk) {
		plain = append(plain, "MySQL's temporary files, unless their file system is encrypted")
	}
	if log := e.cfg.path(errorLogName); (hasContent(log) || hasContent(log+".1")) && onDisk(e.cfg.Dir) {
		plain = append(plain, "MySQL's error log, which can quote values after a crash or a replication error")
	}
	return plain, nil
}

// resolve interprets a path as the server does.
func (c Config) resolve(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return c.dataPath(path)
}

func hasContent(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular() && st.Size() > 0
}

// filesIn returns the paths of a directory's entries that match a pattern.
func filesIn(dir, pattern string) ([]string, error) {
	paths, err := fs.Glob(os.DirFS(dir), pattern)
	for i, name := range paths {
		paths[i] = filepath.Join(dir, name)
	}
	return paths, err
}
