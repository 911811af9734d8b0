package mysqld

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// Data manages the server's data directory, and any previous data directory that has been replaced.
type Data struct{ cfg Config }

// Initialized reports whether a data directory created by this package exists.
func (d *Data) Initialized() bool { return d.cfg.checkData() == nil }

// Damaged returns an error if the data directory exists, but its file phxsql.json is missing or
// invalid. This package writes that file to every data directory that it creates. Damaged returns
// nil if the directory is intact or missing.
func (d *Data) Damaged() error {
	err := d.cfg.checkData()
	if errors.Is(err, ErrNotInitialized) {
		return nil
	}
	return err
}

// Unverified reports whether the current data still has to be compared with a healthy member's
// data. The data of a new member is unverified, and so is data that has replaced earlier data,
// until MarkVerified is called.
func (d *Data) Unverified() bool { return d.cfg.unproved() }

// MarkUnverified records that the current data, if there is any, must be compared again.
func (d *Data) MarkUnverified() error {
	m, err := d.cfg.readMarker(dataName)
	if err != nil {
		return nil //nolint:nilerr // data without a marker is replaced, and then unverified
	}
	m.Unverified = true
	return datadir.Save(filepath.Join(d.cfg.path(dataName), markerName), m)
}

// MarkVerified records that the current data has been verified against a healthy member's data. It
// also removes the previous data directory, unless that directory is retained for inspection.
func (d *Data) MarkVerified() error {
	if err := d.cfg.writeMarker(d.cfg.path(dataName), false); err != nil {
		return err
	}
	if _, keep, exists := d.Replaced(); !exists || keep {
		return nil
	}
	return d.cfg.discard(dataOldName)
}

// Rejected returns the path of the directory for rejected data, and reports whether that directory
// exists. Rejected data is replacement data, such as a clone, that was found to be wrong.
func (d *Data) Rejected() (path string, exists bool) {
	path = d.cfg.path(dataRefusedName)
	_, err := os.Stat(path)
	return path, err == nil
}

// Replaced describes data.old, the data directory that the current one has replaced. It returns the
// path of data.old, whether it is retained for inspection, and whether it exists.
func (d *Data) Replaced() (path string, keep, exists bool) {
	path = d.cfg.path(dataOldName)
	if _, err := os.Stat(path); err != nil {
		return path, false, false
	}
	_, err := os.Stat(filepath.Join(path, keepName))
	return path, err == nil, true
}

// differencesName is the name of a file in the data directory. The file exists while the local data
// is known to differ from the master's data. If a data directory with this file is replaced, the
// directory is retained for inspection.
const differencesName = "phxsql_differences.json"

// DifferencesFile returns the path of the file that lists the tables that differ from the master's.
func (d *Data) DifferencesFile() string { return filepath.Join(d.cfg.path(dataName), differencesName) }

// Size is the size of the data directory in bytes, without the binary logs.
func (d *Data) Size() (int64, error) { return dirSize(d.cfg.path(dataName)) }

func dirSize(dir string) (int64, error) {
	n := int64(0)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return ignoreMissing(err)
		}
		if match, _ := filepath.Match(binlogName+".*", d.Name()); match && filepath.Dir(path) == dir {
			return nil
		}
		fi, err := d.Info()
		if err == nil {
			n += fi.Size()
		}
		return ignoreMissing(err)
	})
	return n, err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
