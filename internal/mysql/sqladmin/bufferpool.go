package sqladmin

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// bufferPoolName is the file in which InnoDB lists its cached pages. Each line has the form
// "tablespace ID,page number". The server loads the listed pages after it starts, and ignores pages
// that do not exist.
const bufferPoolName = "ib_buffer_pool"

const (
	// MaxPageSetBytes limits the total size of the bitmaps in a PageSet. At one bit per page, this
	// is enough for 4 TiB of tablespaces. Further pages are omitted.
	MaxPageSetBytes = 32 << 20
	// dumpTimeout is how long the server may take to write its list of cached pages.
	dumpTimeout = time.Minute
	// bufferPoolPoll is the interval between checks of a dump or load.
	bufferPoolPoll = 100 * time.Millisecond
)

// PageSet maps the name of a tablespace to a set of page numbers. It uses names because they are
// the same on all members, whereas tablespace IDs can differ.
type PageSet map[string]innodb.Bitmap

// BufferPool saves and loads the set of pages that a server caches. Its methods must not be called
// concurrently.
type BufferPool struct{ *Client }

// BufferPool returns the server's buffer pool.
func (s *Admin) BufferPool() BufferPool { return BufferPool{s.Client} }

// Available reports whether the caller may use Save and Load, both of which overwrite the file
// ib_buffer_pool. It returns false if the user has disabled innodb_buffer_pool_load_at_startup or
// changed innodb_buffer_pool_filename. It also returns false while the server is loading pages from
// that file, and during a clone.
func (b BufferPool) Available(ctx context.Context) (bool, error) {
	var available bool
	err := b.QueryRow(ctx, "check the buffer pool options",
		`SELECT @@innodb_buffer_pool_load_at_startup AND @@innodb_buffer_pool_filename = '`+bufferPoolName+`'
		AND NOT EXISTS (SELECT 1 FROM information_schema.processlist WHERE user = '`+CopyUser+`' OR info LIKE 'CLONE %')`,
		&available)
	if err != nil || !available {
		return false, err
	}
	loading, err := b.loading(ctx)
	return !loading, err
}

func (b BufferPool) loading(ctx context.Context) (bool, error) {
	var name, status string
	err := b.QueryRow(ctx, "read the status of the buffer pool", "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_load_status'", &name, &status)
	return strings.HasPrefix(status, "Loading ") || strings.HasPrefix(status, "Loaded "), err
}

// PagesLoaded returns a counter that changes whenever a page enters the buffer pool.
func (b BufferPool) PagesLoaded(ctx context.Context) (uint64, error) {
	counters, err := (&Sessions{Client: b.Client}).Counters(ctx, "Innodb_pages_read", "Innodb_pages_created")
	return uint64(counters["Innodb_pages_read"] + counters["Innodb_pages_created"]), err
}

// Size returns the number of pages in the buffer pool.
func (b BufferPool) Size(ctx context.Context) (uint64, error) {
	const name = "Innodb_buffer_pool_pages_data"
	counters, err := (&Sessions{Client: b.Client}).Counters(ctx, name)
	return uint64(counters[name]), err
}

func (b BufferPool) listPath() string { return filepath.Join(b.cfg.DataDir, bufferPoolName) }

// Save makes the server write the list of its cached pages to a file, from which the server reloads
// the pages at its next start. Save returns the listed pages that belong to user tables.
func (b BufferPool) Save(ctx context.Context) (PageSet, error) {
	ctx, cancel := context.WithTimeout(ctx, dumpTimeout)
	defer cancel()
	previous, _ := os.Stat(b.listPath()) // nil if no list exists yet
	if err := b.Exec(ctx, "dump the buffer pool", "SET GLOBAL innodb_buffer_pool_dump_now = ON"); err != nil {
		return nil, err
	}
	for { // wait until the server renames the finished list into place
		if current, err := os.Stat(b.listPath()); err == nil && !os.SameFile(previous, current) {
			break
		}
		if err := retry.Sleep(ctx, bufferPoolPoll); err != nil {
			return nil, fmt.Errorf("wait for the buffer pool dump: %w", err)
		}
	}
	spaces, err := b.tablespaces(ctx)
	if err != nil {
		return nil, err
	}
	list, err := os.Open(b.listPath())
	if err != nil {
		return nil, fmt.Errorf("read the buffer pool dump: %w", err)
	}
	defer list.Close()
	return readPageList(list, spaces)
}

// Load warms up the buffer pool with the given working set, which describes the data that another
// member has cached. The pages enter the old sublist of InnoDB's LRU list, so they do not displace
// pages that are in frequent use. Load overwrites ib_buffer_pool, so this server also loads these
// pages after its next start.
func (b BufferPool) Load(ctx context.Context, set WorkingSet) error {
	spaces, err := b.tablespaces(ctx)
	if err != nil {
		return err
	}
	pages, err := set.locate(ctx, spaces)
	if err != nil {
		return err
	}
	// The file needs no fsync: the server ignores a page list that a power failure has damaged.
	err = datadir.ReplaceThrough(b.listPath()+".new", b.listPath(), 0o640, func(list *os.File) error { return writePageList(list, pages, spaces) })
	if err != nil {
		return fmt.Errorf("write the buffer pool list: %w", err)
	}
	err = b.Exec(ctx, "load the buffer pool", "SET GLOBAL innodb_buffer_pool_load_now = ON")
	for loading := true; loading && err == nil; {
		if err = retry.Sleep(ctx, bufferPoolPoll); err == nil {
			loading, err = b.loading(ctx)
		}
	}
	return err
}

type tablespace struct{ name, path string }

// tablespaces returns the user tablespaces by ID. The query opens none of their files.
func (b BufferPool) tablespaces(ctx context.Context) (map[uint64]tablespace, error) {
	spaces := map[uint64]tablespace{}
	const query = "SELECT space, name, path FROM information_schema.innodb_tablespaces_brief " +
		"WHERE path LIKE '%.ibd' AND name <> 'mysql' AND name NOT LIKE 'mysql/%'"
	err := b.QueryRows(ctx, "list tablespaces", query, nil, func(row *sql.Rows) error {
		var id uint64
		var space tablespace
		err := row.Scan(&id, &space.name, &space.path)
		if !filepath.IsAbs(space.path) {
			space.path = filepath.Join(b.cfg.DataDir, space.path)
		}
		spaces[id] = space
		return err
	})
	return spaces, err
}

// readPageList parses InnoDB's list of cached pages, and returns the pages that belong to the given
// tablespaces.
func readPageList(r io.Reader, spaces map[uint64]tablespace) (PageSet, error) {
	pages, free := PageSet{}, MaxPageSetBytes
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		first, second, _ := strings.Cut(lines.Text(), ",")
		id, idErr := strconv.ParseUint(first, 10, 32)
		page, pageErr := strconv.ParseUint(second, 10, 32)
		if err := errors.Join(idErr, pageErr); err != nil {
			return nil, fmt.Errorf("parse the buffer pool dump: %w", err)
		}
		space, ok := spaces[id]
		bitmap := pages[space.name]
		if growth := bitmap.Growth(uint32(page)); ok && growth <= free {
			bitmap.Add(uint32(page))
			pages[space.name], free = bitmap, free-growth
		}
	}
	return pages, lines.Err()
}

// writePageList writes the pages that belong to the given tablespaces, in the format of InnoDB's
// list of cached pages.
func writePageList(w io.Writer, pages PageSet, spaces map[uint64]tablespace) error {
	out := bufio.NewWriter(w)
	for id, space := range spaces {
		for page := range pages[space.name].All() {
			fmt.Fprintf(out, "%d,%d\n", id, page)
		}
	}
	return out.Flush()
}
