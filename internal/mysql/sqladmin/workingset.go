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

// MaxRangeBytes limits the memory of the key ranges of a WorkingSet. It holds about 200,000 ranges of
// integer keys; further pages are listed by number.
const MaxRangeBytes = 16 << 20

// smallBitmap is the size of a bitmap for the first 64 pages. So few are not worth opening a file.
const smallBitmap = 8

// WorkingSet describes cached data to other members. Key ranges identify the same rows on each. Page
// numbers do so only for cloned data, and are used for what has no key range.
type WorkingSet struct {
	Pages  PageSet
	Ranges map[string][]innodb.IndexRanges // by tablespace name
}

// Describe returns the working set of some of this server's pages.
func (b BufferPool) Describe(ctx context.Context, pages PageSet) (WorkingSet, error) {
	spaces, err := b.tablespaces(ctx)
	if err != nil {
		return WorkingSet{}, err
	}
	set, budget := WorkingSet{maps.Clone(pages), map[string][]innodb.IndexRanges{}}, MaxRangeBytes
	for _, id := range slices.Sorted(maps.Keys(spaces)) { // the budget must cover the same ones each time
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

// locate returns the pages of a working set in the given tablespaces.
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

// read calls f with the tablespace's file, unless that has just been dropped or renamed.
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
