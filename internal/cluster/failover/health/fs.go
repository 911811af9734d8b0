package health

import "github.com/phxsql/phxsql/vfs"

// FS wraps the log's file system, so that stalled writes and syncs are detected.
func (c *Checks) FS(fs vfs.FS) vfs.FS { return watchedFS{fs, &c.log} }

// watchedFS tracks the log's writes and syncs.
type watchedFS struct {
	vfs.FS
	w *watch
}

func (f watchedFS) wrap(file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return watchedFile{file, f.w}, nil
}

func (f watchedFS) Create(name string) (vfs.File, error) { return f.wrap(f.FS.Create(name)) }
func (f watchedFS) Open(name string) (vfs.File, error)   { return f.wrap(f.FS.Open(name)) }
func (f watchedFS) OpenReadWrite(name string) (vfs.File, error) {
	return f.wrap(f.FS.OpenReadWrite(name))
}

func (f watchedFS) SyncDir(dir string) error {
	defer f.w.begin()()
	return f.FS.SyncDir(dir)
}

type watchedFile struct {
	vfs.File
	w *watch
}

func (f watchedFile) Sync() error {
	defer f.w.begin()()
	return f.File.Sync()
}

func (f watchedFile) WritePiecesAt(pieces [][]byte, off int64) (int, error) {
	defer f.w.begin()()
	return f.File.WritePiecesAt(pieces, off)
}

func (f watchedFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.w.begin()()
	return f.File.WriteAt(p, off)
}
