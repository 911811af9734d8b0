package discarded

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/keystore"
)

// These constants limit the contents of the directory of preserved binary logs.
const (
	maxOne     = 64 << 20  // maximum bytes of transactions kept from one binary log
	maxAll     = 256 << 20 // maximum total bytes of checked files; the oldest are removed first
	maxFolders = 20        // maximum number of checked binary logs; the oldest are removed first
	maxPending = 8         // maximum number of unchecked binary logs; the oldest are removed first
	maxGTIDs   = 64 << 10  // maximum bytes of a GTID set in the evidence file
)

// File names in the directory.
const (
	originExt    = ".life"
	tailName     = "tail.binlog"
	evidenceName = "evidence.json"
)

// Origin identifies the server run that wrote a binary log.
type Origin struct {
	File  string    `json:"file"` // name of the binary log in the data directory
	Taken time.Time `json:"taken"`
	Epoch uint64    `json:"epoch"` // the latest epoch in which this node was the master; 0 if unknown
	// Acked is the offset in the binary log file up to which all transactions were acknowledged, or
	// 0 if the offset is unknown.
	Acked int64 `json:"acked"`
}

// Pending is a saved binary log that has not yet been compared with the replicated log.
type Pending struct {
	Origin
	path string
}

// Evidence is the result of comparing a saved binary log with the replicated log. It is stored in
// the file evidence.json, next to the transactions that the replicated log lacks.
type Evidence struct {
	Origin
	Judged    time.Time `json:"judged"`
	Through   uint64    `json:"through"` // the last log instance known at the time of the check
	Count     uint64    `json:"count"`
	GTIDs     string    `json:"gtids"`
	Chosen    uint64    `json:"chosen"`
	InEngine  uint64    `json:"in_engine"`
	BeforeAck uint64    `json:"before_ack"`
	Bytes     int64     `json:"bytes"` // size of the preserved transactions
	Truncated bool      `json:"cut"`   // the preserved transactions were truncated to maxOne bytes
	Read      string    `json:"read"`  // the shell command that displays the preserved transactions
}

// Folder is the directory of preserved binary logs. Save may run concurrently with the other
// methods. The other methods must be called one at a time.
type Folder struct {
	Dir string
	// With encryption at rest, Keyring returns the keys of the binary logs, and Keys encrypts the preserved transactions.
	Keyring func() keyring.Keys
	Keys    *keystore.Store
	mu      sync.Mutex // keeps Pending from mistaking the files of a running Save for those of an interrupted one
}

func (f *Folder) decrypt(file io.ReaderAt) (*io.SectionReader, error) {
	if f.Keyring == nil {
		return keyring.Binlog(file, nil)
	}
	return keyring.Binlog(file, f.Keyring())
}

// errFound ends a scan.
var errFound = errors.New("found")

// Save hard-links a binary log into the directory, if that binary log contains transactions or
// cannot be read. It reports whether it created the link. After Save, the caller may remove the
// original file.
func (f *Folder) Save(file string, l Origin) (bool, error) {
	r, err := os.Open(file)
	if err != nil {
		return false, fmt.Errorf("keep binary log: %w", err)
	}
	plain, err := f.decrypt(r)
	if err == nil {
		_, err = scan(plain, func(Txn) error { return errFound })
	}
	_ = r.Close()
	if err == nil || errors.Is(err, binlog.ErrMalformed) {
		return false, nil
	}
	if err := os.MkdirAll(f.Dir, 0o750); err != nil {
		return false, fmt.Errorf("keep binary log: %w", err)
	}
	l.File = filepath.Base(file)
	path := filepath.Join(f.Dir, fmt.Sprintf("%d-%s", l.Taken.UnixNano(), l.File))
	text, err := json.Marshal(l)
	if err != nil {
		return false, fmt.Errorf("keep binary log: %w", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := os.WriteFile(path+originExt, append(text, '\n'), 0o640); err != nil {
		return false, fmt.Errorf("keep binary log: %w", err)
	}
	if err := os.Link(file, path); err != nil {
		_ = os.Remove(path + originExt)
		return false, fmt.Errorf("keep binary log: %w", err)
	}
	return true, nil
}

// Pending returns the unchecked binary logs, oldest first. If there are more than maxPending, it
// removes the oldest.
func (f *Folder) Pending() ([]Pending, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	names, err := f.names(func(name string) bool { return strings.HasSuffix(name, originExt) })
	if err != nil {
		return nil, err
	}
	var list []Pending
	for _, name := range names {
		p := Pending{path: filepath.Join(f.Dir, strings.TrimSuffix(name, originExt))}
		info, err := os.Stat(p.path)
		if errors.Is(err, os.ErrNotExist) {
			_ = p.drop() // remove the incomplete files that an interrupted Save has left behind
			continue
		} else if err != nil {
			return nil, fmt.Errorf("list evidence: %w", err)
		}
		origin, _, err := datadir.Load[Origin](p.path + originExt)
		if err != nil { // a power failure can truncate the origin file, but the transactions still matter
			origin = Origin{File: info.Name(), Taken: info.ModTime()}
		}
		p.Origin = origin
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b Pending) int { return a.Taken.Compare(b.Taken) })
	for len(list) > maxPending {
		_ = list[0].drop()
		list = list[1:]
	}
	return list, nil
}

func (p Pending) drop() error { return errors.Join(os.Remove(p.path+originExt), os.RemoveAll(p.path)) }

// names returns the names of the matching directory entries, in ascending order. It treats a
// missing directory as empty.
func (f *Folder) names(want func(string) bool) ([]string, error) {
	entries, err := os.ReadDir(f.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list evidence: %w", err)
	}
	var names []string
	for _, e := range entries {
		if want(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// Compare compares a saved binary log with the replicated log, and then removes the saved file. If
// the replicated log lacks a transaction (it was never chosen), Compare copies that transaction and
// all later ones into a new subdirectory. It returns the subdirectory's path, or "" if all
// transactions were chosen.
func (f *Folder) Compare(p Pending, known Known, through uint64, now time.Time) (k Evidence, path string, err error) {
	file, err := os.Open(p.path)
	if err != nil {
		return k, "", fmt.Errorf("check binary log: %w", err)
	}
	defer file.Close() //nolint:errcheck // the file was only read
	r, err := f.decrypt(file)
	if err != nil {
		return k, "", fmt.Errorf("check binary log %s: %w", p.File, err)
	}
	known.Acked = p.Acked
	j, err := compare(r, known)
	if err != nil {
		return k, "", fmt.Errorf("check binary log %s: %w", p.File, err)
	}
	k = Evidence{
		Origin: p.Origin, Judged: now, Through: through, Count: j.Count, GTIDs: display.Clip(j.Set.String(), maxGTIDs), Chosen: j.Chosen,
		InEngine: j.InEngine, BeforeAck: j.BeforeAck, Read: f.readCommand(),
	}
	if j.Count == 0 {
		return k, "", p.drop()
	}
	path = filepath.Join(f.Dir, now.UTC().Format("2006-01-02T15.04.05.000Z"))
	if err := os.MkdirAll(path, 0o750); err != nil {
		return k, "", fmt.Errorf("keep evidence: %w", err)
	}
	if k.Bytes, err = f.writeTail(r, filepath.Join(path, tailName), j); err != nil {
		return k, "", fmt.Errorf("keep evidence: %w", err)
	}
	k.Truncated = k.Bytes < j.To-j.From
	text, err := json.MarshalIndent(k, "", "  ")
	if err == nil {
		err = os.WriteFile(filepath.Join(path, evidenceName), append(text, '\n'), 0o640)
	}
	if err != nil {
		return k, "", fmt.Errorf("keep evidence: %w", err)
	}
	return k, path, errors.Join(p.drop(), f.prune())
}

func (f *Folder) readCommand() string {
	const decode = "mysqlbinlog --verbose --base64-output=decode-rows "
	if f.Keys == nil {
		return decode + tailName
	}
	return "phxsql encryption decrypt " + tailName + " | " + decode + "-"
}

// writeTail copies the header of binary log r to a new file, followed by the transactions from
// offset j.From onward. It copies only complete transactions, up to maxOne bytes in total, and
// returns their total size.
func (f *Folder) writeTail(r *io.SectionReader, path string, j Comparison) (int64, error) {
	end := j.From
	if _, err := r.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	_, err := scan(r, func(t Txn) error {
		if t.Start >= j.From && t.End-j.From <= maxOne {
			end = t.End
		}
		if t.End-j.From > maxOne {
			return errFound
		}
		return nil
	})
	if err != nil && !errors.Is(err, errFound) {
		return 0, err
	}
	tail, err := io.ReadAll(io.MultiReader(io.NewSectionReader(r, 0, j.Head), io.NewSectionReader(r, j.From, end-j.From)))
	if err != nil {
		return 0, err
	}
	return end - j.From, datadir.WriteFile(path, f.Keys.Seal(tail))
}

// prune removes subdirectories, oldest first, until the limits maxFolders and maxAll are met. It
// always keeps the newest subdirectory.
func (f *Folder) prune() error {
	names, err := f.names(func(name string) bool {
		_, err := os.Stat(filepath.Join(f.Dir, name, evidenceName))
		return err == nil
	})
	if err != nil {
		return err
	}
	var total int64
	for n := len(names) - 1; n >= 0; n-- {
		path := filepath.Join(f.Dir, names[n])
		if st, err := os.Stat(filepath.Join(path, tailName)); err == nil {
			total += st.Size()
		}
		if len(names)-n > maxFolders || (total > maxAll && n < len(names)-1) {
			if err := os.RemoveAll(path); err != nil {
				return fmt.Errorf("remove old evidence: %w", err)
			}
		}
	}
	return nil
}
