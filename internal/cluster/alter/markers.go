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
	// markersFile is the name of a JSON file in the node's data directory. For each statement that
	// was allowed to commit, the file maps the master's GTID to the follower's marker GTID.
	markersFile = "alter.json"
	// keptMarkers limits how many statements markersFile remembers. The file maps the master's GTID
	// of each statement to the follower's own GTID for it (the marker). An entry is needed only
	// until the master's GTID is durable on the local server. That GTID is durable by the time a
	// later ALTER TABLE has committed, so old entries can be dropped.
	keptMarkers = 16
)

// markers stores a pair of GTIDs for each statement: the GTID on the master, and the marker GTID
// under which the follower commits the statement. See invariant 3 of the package comment. The type
// is safe for concurrent use.
type markers struct {
	path string

	mu sync.Mutex
	of map[gtid.GTID]gtid.GTID // maps the master's GTID of each statement to its marker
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

// allocate returns a new marker, the GTID under which this follower will commit an ALTER TABLE. The
// second argument holds the GTIDs that are already in use. Each server numbers its markers
// consecutively, under a UUID derived from its server UUID, so that GTID sets stay short.
func (m *markers) allocate(server gtid.UUID, used *gtid.Set) (gtid.GTID, error) {
	sum := sha256.Sum256(append([]byte("concurrent ALTER TABLE "), server[:]...))
	marker := gtid.GTID{GNO: 1}
	marker.UUID = gtid.DeriveUUID(sum[:])
	for used.Contains(marker) {
		marker.GNO++
	}
	// The new marker may have been allocated before, to a statement whose commit then failed.
	// Remove the stored mapping for that statement. Also remove the oldest mappings beyond
	// keptMarkers.
	return marker, m.update(func(of map[gtid.GTID]gtid.GTID) {
		maps.DeleteFunc(of, func(_, old gtid.GTID) bool {
			superseded := old.UUID != marker.UUID && marker.GNO > 1 // a marker with the server's current UUID has committed
			return old == marker || (len(of) >= keptMarkers && (superseded || (old.UUID == marker.UUID && old.GNO <= marker.GNO-keptMarkers)))
		})
	})
}

// record durably stores a pair of GTIDs: the master's GTID of a statement, and the follower's
// marker GTID.
func (m *markers) record(statement, marker gtid.GTID) error {
	return m.update(func(of map[gtid.GTID]gtid.GTID) { of[statement] = marker })
}

func (m *markers) update(change func(map[gtid.GTID]gtid.GTID)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := maps.Clone(m.of)
	change(next)
	if maps.Equal(next, m.of) {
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

// pairs returns a map from the master's GTID of each statement to the follower's marker GTID. The
// map is never modified.
func (m *markers) pairs() map[gtid.GTID]gtid.GTID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.of
}

// ahead reports whether the local server is ahead of replication: it has committed an ALTER TABLE
// under a GTID of its own (the marker), but has not yet received the GTID that the master assigned
// to the same statement.
func (m *markers) ahead(executed *gtid.Set) bool {
	for statement, marker := range m.pairs() {
		if executed.Contains(marker) && !executed.Contains(statement) {
			return true
		}
	}
	return false
}
