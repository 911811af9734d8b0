package mysqld

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// dictionaryName is the file of the tablespace mysql.
const dictionaryName = "mysql.ibd"

// lostAndFound is a directory at the top of a file system, which only root can read.
const lostAndFound = "lost+found"

// fileKind is a kind of file in which a server can store values.
type fileKind struct {
	name    *regexp.Regexp
	isPlain func(path string) (bool, error)
}

// rowFiles are the files that are examined in the same way in a running server's data as in a copy.
var rowFiles = []fileKind{
	{regexp.MustCompile(`\.ib[du]$|^undo_\d+$`), isPlainTablespace},
	{regexp.MustCompile(`\.\d{6,}$`), isPlainLog},
	{regexp.MustCompile(`\.(MYD|ARZ|CSV)$`), isNotEmpty}, // other storage engines, and the log tables
	{regexp.MustCompile(`^core(\.\d+)?$`), isNotEmpty},
}

// settingFiles are the files whose places depend on options. Encryption.Plain asks a running server for them.
var settingFiles = []fileKind{
	{regexp.MustCompile(`^ibdata\d+$|^ibtmp\d+$|\.ibt$`), hasRowsOrBufferedEntries},
	{regexp.MustCompile(`^#ib_\d+_\d+\.dblwr$`), func(path string) (bool, error) { return doublewriteHasUserRows(path, filepath.Dir(path)) }},
	{regexp.MustCompile(`^(` + plainRedoName + `|` + plainUndoName + `)$`), func(string) (bool, error) { return true, nil }},
	{regexp.MustCompile(`\.log(\.1)?$`), func(path string) (bool, error) { return isQueryLog(path) && hasContent(path), nil }},
}

func hasRowsOrBufferedEntries(path string) (bool, error) {
	if found, err := innodb.SystemHasRows(path); found || err != nil {
		return found, err
	}
	return innodb.ChangeBufferHasEntries(path)
}

// isQueryLog recognizes the default paths of the slow and general query logs, which contain the name of the host.
// The only other logs in a data directory are those of undo truncations.
func isQueryLog(path string) bool {
	inData := strings.HasPrefix(filepath.Base(filepath.Dir(path)), dataName)
	return inData && strings.HasSuffix(strings.TrimSuffix(path, ".1"), ".log") && !strings.HasSuffix(path, "_trunc.log")
}

// RunningDirs returns the entries of Config.Dir that Encryption.Plain examines.
func RunningDirs() []string { return []string{dataName, tempName} }

// PlainCopies describes those entries of a directory that contain unencrypted files of a server, such as replaced data, a
// clone or a saved binary log. It skips the entries with the given names. The server need not be running or installed.
func PlainCopies(dir string, skipped ...string) (plain []string, failure error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && e.Name() != lostAndFound && !slices.Contains(skipped, e.Name()) {
			found, err := PlainCopy(filepath.Join(dir, e.Name()))
			plain = append(plain, found...)
			failure = errors.Join(failure, err)
		}
	}
	return plain, errors.Join(failure, ignoreMissing(err))
}

// PlainCopy is like PlainCopies for one directory, which need not exist.
func PlainCopy(dir string) ([]string, error) {
	file, err := firstPlainFile(dir, slices.Concat(rowFiles, settingFiles), nil)
	if file == "" {
		return nil, err
	}
	return []string{"files in " + dir + ", such as " + file}, nil
}

// firstPlainFile returns the path of an unencrypted file relative to a directory, or "". Files may disappear meanwhile.
func firstPlainFile(dir string, kinds []fileKind, skipped []string) (found string, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if filepath.Base(name) == lostAndFound {
			return fs.SkipDir
		}
		if err != nil || !d.Type().IsRegular() || slices.Contains(skipped, name) {
			return ignoreMissing(err)
		}
		i := slices.IndexFunc(kinds, func(k fileKind) bool { return k.name.MatchString(d.Name()) })
		if i < 0 {
			return nil
		}
		plain, err := kinds[i].isPlain(filepath.Join(dir, name))
		if !plain {
			return ignoreMissing(err)
		}
		found = name
		return fs.SkipAll
	})
	return found, err
}

func isNotEmpty(path string) (bool, error) { return hasContent(path), nil }

func isPlainTablespace(path string) (bool, error) {
	if holdsNoUserData(path) {
		return false, nil
	}
	return innodb.IsPlain(path)
}

func holdsNoUserData(tablespaceFile string) bool {
	schema := filepath.Base(filepath.Dir(tablespaceFile))
	return sqladmin.HoldsNoUserData(schema + "/" + strings.TrimSuffix(filepath.Base(tablespaceFile), ".ibd"))
}

// doublewriteHasUserRows ignores the tablespaces of which even a new server has written plain pages.
func doublewriteHasUserRows(path, data string) (bool, error) {
	ignored := []string{filepath.Join(data, dictionaryName)}
	for _, schema := range []string{"mysql", "sys", sqladmin.ImportSchema} {
		files, err := filesIn(filepath.Join(data, schema), "*.ibd")
		if err != nil {
			return false, err
		}
		ignored = append(ignored, slices.DeleteFunc(files, func(file string) bool { return !holdsNoUserData(file) })...)
	}
	return innodb.DoublewriteHasPlainRows(path, ignored...)
}

// isPlainLog reports whether a file is an unencrypted binary or relay log with a row or a statement. Each start of a server
// follows an unencrypted log without any; see resetBinlog. That log can name prepared XA transactions; see binlog.PreparedFile.
func isPlainLog(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close() //nolint:errcheck // only read
	head := make([]byte, binlog.HeaderSize)
	if _, err := f.ReadAt(head, 0); err != nil || !binlog.HasMagic(head) {
		return false, ignoreEOF(err)
	}
	for at := int64(binlog.MagicSize); ; {
		if _, err := f.ReadAt(head, at); err != nil {
			return false, ignoreEOF(err)
		}
		h, malformed := binlog.ParseHeader(head)
		if malformed != nil || mayHoldValues(h, io.NewSectionReader(f, at, int64(h.Size))) {
			return true, nil //nolint:nilerr // anything can follow a damaged event
		}
		at += int64(h.Size)
	}
}

// maxXAEvent is more than the size of an event with XA START or XA END.
const maxXAEvent = 1 << 10

// mayHoldValues reports whether an event of a binary log can contain a row or a client's statement.
func mayHoldValues(h binlog.Header, event io.Reader) bool {
	structural := []binlog.Type{binlog.FormatDescription, binlog.PreviousGTIDs, binlog.Rotate, binlog.Stop, binlog.XAPrepare}
	if h.Type != binlog.Query || h.Size > maxXAEvent {
		return !h.Type.IsGTID() && !slices.Contains(structural, h.Type)
	}
	content, err := io.ReadAll(event)
	q, complete := queryevent.Parse(content)
	return err != nil || !complete || (!strings.HasPrefix(q.Text, "XA START ") && !strings.HasPrefix(q.Text, "XA END "))
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
