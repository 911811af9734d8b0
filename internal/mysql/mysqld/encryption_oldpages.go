package mysqld

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// The file oldPagesName holds what an erasure overwrites. Its first line names an InnoDB master key,
// which MySQL never removes. One record for each innodb.Extent follows:
//
//	+-----------------------+-------------------------------------------------------------+
//	| length of the rest    | sealed with a key that is derived from the master key:      |
//	| (4 bytes, big-endian) | the extent as JSON, a line feed, and the extent's old bytes |
//	+-----------------------+-------------------------------------------------------------+
const (
	oldPagesName    = "phxsql_old_pages"
	oldPagesPurpose = "phxsql old pages"
	// maxOldPagesRecord is more than the size of any record. A longer one means damage.
	maxOldPagesRecord = 4 << 20
)

// saveOldPages atomically and durably stores the extents that find passes to its argument.
func (e *Encryption) saveOldPages(find func(found func(innodb.Extent) error) error) error {
	keys := e.DataKeys()
	if len(keys) == 0 {
		return errors.New("the keyring has no key of InnoDB")
	}
	name := keys[len(keys)-1].Name
	sealer, err := keys.Sealer(name, oldPagesPurpose)
	if err != nil {
		return err
	}
	return datadir.ReplaceFile(e.cfg.dataPath(oldPagesName), 0o600, func(f *os.File) error {
		if _, err := f.WriteString(name + "\n"); err != nil {
			return err
		}
		return find(func(x innodb.Extent) error {
			place, err := json.Marshal(x)
			if err != nil {
				return err
			}
			sealed := sealer.Seal(nil, nil, bytes.Join([][]byte{place, x.Old}, []byte("\n")), nil)
			_, err = f.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(sealed))), sealed...))
			return err
		})
	})
}

// editOldPages applies a method of innodb.Editor to each saved extent, and makes the changes durable.
func (e *Encryption) editOldPages(edit func(*innodb.Editor, innodb.Extent) error) error {
	editor := &innodb.Editor{Dir: e.cfg.path(dataName)}
	err := e.readOldPages(func(x innodb.Extent) error { return edit(editor, x) })
	return errors.Join(err, editor.Close())
}

func (e *Encryption) readOldPages(found func(innodb.Extent) error) error {
	f, err := os.Open(e.cfg.dataPath(oldPagesName))
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	r := bufio.NewReader(f)
	name, err := r.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("read %s: %w", oldPagesName, datadir.ErrCorrupt)
	}
	sealer, err := e.DataKeys().Sealer(strings.TrimSuffix(string(name), "\n"), oldPagesPurpose)
	if err != nil {
		return fmt.Errorf("read %s: %w", oldPagesName, err)
	}
	for {
		if _, err := r.Peek(1); err != nil {
			return ignoreEOF(err)
		}
		record, err := readRecord(r)
		if err == nil {
			record, err = sealer.Open(record[:0], nil, record, nil)
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", oldPagesName, err)
		}
		place, old, _ := bytes.Cut(record, []byte("\n"))
		x := innodb.Extent{Old: old}
		if err := json.Unmarshal(place, &x); err != nil {
			return fmt.Errorf("read %s: %w", oldPagesName, err)
		}
		if err := found(x); err != nil {
			return err
		}
	}
}

func readRecord(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxOldPagesRecord {
		return nil, datadir.ErrCorrupt
	}
	record := make([]byte, size)
	_, err := io.ReadFull(r, record)
	return record, err
}
