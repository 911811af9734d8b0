package proxy

import (
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
)

const (
	// shortWork is the time within which a statement or transaction must end to count as short.
	shortWork = time.Second
	// maxShapeText is the number of bytes of a command that determine its shape.
	maxShapeText = 64 << 10
	// maxShapes limits each set of longWork. At the limit, further shapes are not remembered.
	maxShapes = 10_000
)

// shape is a hash of an account's name and a command's fingerprint. It ignores digits, which tell shards apart.
type shape uint64

func (s *session) shapeOf(c *state.Command) shape {
	h := fnv.New64a()
	_, _ = h.Write(append([]byte(s.handshake.Login.User), 0))
	text := c.Executed()
	for f := range fingerprint.Each(text[:min(len(text), maxShapeText)], c.Mode) {
		_, _ = h.Write(slices.DeleteFunc(slices.Clone(f.General), func(b byte) bool { return '0' <= b && b <= '9' }))
	}
	return shape(h.Sum64() | 1)
}

// longWork recognizes the commands that are likely to begin a long operation. Only DDL shows that in its text. For
// all other work, the node learns from the long operations that the master has found during this postponement:
//
//   - Their connections are workers, whose next transactions wait.
//   - On any other connection, a command waits if it has the shape of one that has begun a long operation, unless that
//     shape has also begun short work.
//
// The first command of a transaction that is older than the postponement is not known. The next such job then runs,
// and teaches it. A longWork is safe for concurrent use. The callers of its methods hold the session's mu.
type longWork struct {
	mu          sync.Mutex
	connections map[uint32]bool
	long, short map[shape]bool
}

func newLongWork() *longWork {
	return &longWork{connections: map[uint32]bool{}, long: map[shape]bool{}, short: map[shape]bool{}}
}

// opening is the last command that a session has begun while it held nothing. The session's mu guards it.
type opening struct {
	during *longWork // nil if there is none
	shape  shape
	at     time.Time
}

// add records that a session is in a long operation.
func (w *longWork) add(s *session) {
	var begun shape
	if o := s.stages.opening; o.during == w {
		begun = o.shape
	} else if d := &s.dispatcher; s.runsClientCommand() && time.Since(started)-d.sentTime >= shortWork {
		begun = s.shapeOf(&d.command)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.connections[s.handshake.Greeting.Connection] = true
	if begun != 0 && len(w.long) < maxShapes {
		w.long[begun] = true
	}
}

// postpones reports whether the command of a session that holds nothing must wait. Its shape is 0 if it never waits.
func (w *longWork) postpones(s *session, begun shape, rebuilds bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	id, last := s.handshake.Greeting.Connection, s.stages.opening
	if last.during == w && time.Since(last.at) < shortWork && len(w.short) < maxShapes {
		w.short[last.shape] = true
	}
	s.stages.opening = opening{}
	if rebuilds {
		w.connections[id] = true
	}
	if begun == 0 {
		return false
	}
	if w.connections[id] || (w.long[begun] && !w.short[begun]) {
		return true
	}
	if s.dispatcher.command.Code() != wire.ComStmtPrepare { // it has the shape of its execution, but is always short
		s.stages.opening = opening{during: w, shape: begun, at: time.Now()}
	}
	return false
}
