package alter

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

const (
	// markersFile is a JSON object in the node's data directory that maps the GTID of each released
	// statement to its marker.
	markersFile = "alter.json"
	// keptMarkers limits the file. A pair is needed until the server has made the statement's GTID
	// durable, which the commit of any later marker does.
	keptMarkers = 16
)

// markers stores the pairs of marker and master's GTID; see invariant 3 of the package comment. It
// is safe for concurrent use.
type markers struct {
	path string

	mu sync.Mutex
	of map[gtid.GTID]gtid.GTID // by the statement's GTID
}

func openMarkers(dir string) (*markers, error) {
	m := &markers{path: filepath.Join(dir, markersFile), of: map[gtid.GTID]gtid.GTID{}}
	texts, _, err := datadir.Load[map[string]string](m.path)
	if err != nil {
		return nil, err
	}
	for statement, marker := range texts {
		g, err1 := gtid.Parse(statement)
		mark, err2 := gtid.Parse(marker)
		m.of[g], err = mark, errors.Join(err, err1, err2)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", m.path, err)
	}
	return m, nil
}

// allocate returns a marker that is not in used, and that no pair has. Each server has its own
// series, with consecutive numbers, so that GTID sets stay short.
func (m *markers) allocate(server gtid.UUID, used *gtid.Set) (gtid.GTID, error) {
	sum := sha256.Sum256(append([]byte("concurrent ALTER TABLE "), server[:]...))
	marker := gtid.GTID{GNO: 1}
	copy(marker.UUID[:], sum[:])
	marker.UUID[6], marker.UUID[8] = marker.UUID[6]&0x0f|0x80, marker.UUID[8]&0x3f|0x80 // version 8, RFC 9562
	for used.Contains(marker) {
		marker.GNO++
	}
	// A pair remains from a statement that was released but did not commit.
	return marker, m.update(func(of map[gtid.GTID]gtid.GTID) {
		maps.DeleteFunc(of, func(_, old gtid.GTID) bool {
			return old == marker || len(of) >= keptMarkers && (old.UUID != marker.UUID || old.GNO <= marker.GNO-keptMarkers)
		})
	})
}

// record durably pairs a statement with its marker.
func (m *markers) record(statement, marker gtid.GTID) error {
	return m.update(func(of map[gtid.GTID]gtid.GTID) { of[statement] = marker })
}

func (m *markers) update(change func(map[gtid.GTID]gtid.GTID)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := maps.Clone(m.of)
	if change(next); maps.Equal(next, m.of) {
		return nil
	}
	texts := map[string]string{}
	for statement, marker := range next {
		texts[statement.String()] = marker.String()
	}
	if err := datadir.Save(m.path, texts); err != nil {
		return err
	}
	m.of = next
	return nil
}

// pairs returns the markers by the GTIDs of their statements. The map is never modified.
func (m *markers) pairs() map[gtid.GTID]gtid.GTID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.of
}

// ahead reports whether a server has committed a statement, but lacks the master's GTID for it.
func (m *markers) ahead(executed *gtid.Set) bool {
	for statement, marker := range m.pairs() {
		if executed.Contains(marker) && !executed.Contains(statement) {
			return true
		}
	}
	return false
}
