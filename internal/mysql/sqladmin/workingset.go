package sqladmin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/innodb"
)

// MaxRangeBytes limits the memory for the key ranges of a WorkingSet. It allows about 200,000
// ranges of integer keys. Pages beyond the limit are listed by page number instead.
const MaxRangeBytes = 16 << 20

// smallBitmap is the size in bytes of a bitmap for 64 pages. It is a threshold for Describe: if no
// page after the first 64 of a tablespace is cached, Describe lists the cached pages by number.
// This saves opening the file to convert them to key ranges.
const smallBitmap = 8

// WorkingSet describes the contents of a server's buffer pool to other members. It uses ranges of
// index keys, which identify the same rows on every member. Pages that cannot be converted to a key
// range are listed by page number. A page number identifies the same rows only on a clone of this
// server.
type WorkingSet struct {
	Pages  PageSet
	Ranges map[string][]innodb.IndexRanges // by tablespace name
}

// Describe converts a set of this server's pages to a WorkingSet.
func (b BufferPool) Describe(ctx context.Context, pages PageSet) (WorkingSet, error) {
	spaces, err := b.tablespaces(ctx)
	if err != nil {
		return WorkingSet{}, err
	}
	set, budget := WorkingSet{maps.Clone(pages), map[string][]innodb.IndexRanges{}}, MaxRangeBytes
	for _, id := range slices.Sorted(maps.Keys(spaces)) { // iterate in ID order, so that MaxRangeBytes always cuts off the same tablespaces
		space := spaces[id]
		if len(pages[space.name]) <= smallBitmap {
			continue
		}
		err := space.read(ctx, func(file *innodb.Tablespace) (err error) {
			set.Ranges[space.name], set.Pages[space.name], err = file.Translate(ctx, pages[space.name], &budget)
			return err
		})
		if err != nil {
			return WorkingSet{}, err
		}
	}
	return set, nil
}

// locate finds the pages that hold a working set's data on this server. The working set comes from
// another server. Only the given tablespaces are searched.
func (set WorkingSet) locate(ctx context.Context, spaces map[uint64]tablespace) (PageSet, error) {
	pages := PageSet{}
	for _, space := range spaces {
		bitmap := slices.Clone(set.Pages[space.name])
		if indexes := set.Ranges[space.name]; len(indexes) > 0 {
			if err := space.read(ctx, func(file *innodb.Tablespace) error { return file.AddPages(ctx, &bitmap, indexes...) }); err != nil {
				return nil, err
			}
		}
		pages[space.name] = bitmap
	}
	return pages, nil
}

// read opens the tablespace's file and passes it to f. It does nothing if the file has just been
// dropped or renamed.
func (s tablespace) read(ctx context.Context, f func(*innodb.Tablespace) error) error {
	file, err := os.Open(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	space, err := innodb.Open(ctx, file, info.Size())
	if err == nil {
		err = f(space)
	}
	if err != nil {
		return fmt.Errorf("read the indexes of %s: %w", s.path, err)
	}
	return nil
}
