package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// recordDir is the directory of the records, below the module's root.
const recordDir = "bin/passes"

// pass is the record of a job that has passed.
type pass struct {
	Passed      int            // the number of tests
	OtherSuites map[string]int // see summary
	Inputs      []recordedInput
}

type recordedInput struct {
	input
	Fingerprint string
}

// records is a directory with one file for each pass.
type records struct{ dir string }

// recordKey names the record of a job.
type recordKey struct {
	subject string // what the job tests; its suite and flags do not count
	inputs  string // a hash of everything that is known before the job runs
}

func (s records) path(key recordKey) string {
	return filepath.Join(s.dir, hash(key.subject), key.inputs)
}

// load returns false if there is no readable record. The job then runs again, and replaces it.
func (s records) load(key recordKey) (pass, bool) {
	var p pass
	data, err := os.ReadFile(s.path(key))
	if err != nil {
		return p, false
	}
	err = json.Unmarshal(data, &p)
	return p, err == nil
}

func (s records) save(key recordKey, p pass) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(s.path(key)), 0o755); err != nil {
		return err
	}
	return os.WriteFile(s.path(key), data, 0o644) // an incomplete file is not valid JSON
}

// forget removes a record. Each job does so before it runs, so that an earlier pass cannot hide a later failure.
func (s records) forget(key recordKey) error {
	err := os.Remove(s.path(key))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("remove the record of an earlier pass: %w", err)
}

// forgetSubject removes the records of a subject with any flags, after one of its tests has failed.
func (s records) forgetSubject(key recordKey) error { return os.RemoveAll(filepath.Dir(s.path(key))) }

// findPass returns the record of a key, if all of its inputs are unchanged.
func (r *runner) findPass(key recordKey) (pass, bool) {
	p, ok := r.records.load(key)
	changed := func(in recordedInput) bool { return r.fingerprint(in.input) != in.Fingerprint }
	return p, ok && !slices.ContainsFunc(p.Inputs, changed)
}

// recordPass stores a pass with the fingerprints of its inputs. The paths are those that the key covers.
//
// Fingerprints come from the snapshot at the start of the run. If a file was edited since then, the job may have
// seen either version, so nothing is stored.
func (r *runner) recordPass(key recordKey, p pass, paths []string, inputs []input) {
	if !r.tree.unchanged(paths) {
		return
	}
	seen := map[input]bool{}
	for _, in := range inputs {
		if seen[in] {
			continue
		}
		seen[in] = true
		if !r.tree.unchanged(r.paths(in)) {
			return
		}
		p.Inputs = append(p.Inputs, recordedInput{in, r.fingerprint(in)})
	}
	if err := r.records.save(key, p); err != nil {
		fmt.Fprintf(r.out, "warning: record a pass: %v\n", err)
	}
}
