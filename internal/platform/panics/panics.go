// Package panics confines a panic in code that examines clients' statements to its session or task. Otherwise one
// statement could stop a node, and the client's retry the next one.
//
// It is not for consensus, the log or the control loop. Their state is shared, so a panic there must stop the node.
package panics

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Message is logged for each recovered panic. Drills and end-to-end tests fail if a node's log has it.
const Message = "panic recovered; report this as a bug"

// ErrRecovered is the result of a function that has panicked. It omits the panic's value, which can quote a statement.
var ErrRecovered = errors.New("an internal error occurred, which the node's log describes")

// Planted is the value of a test's deliberate panic. A test program recovers from no other.
type Planted struct{}

var recovered atomic.Uint64

// Count returns the number of panics that this process has recovered from.
func Count() uint64 { return recovered.Load() }

// Confine returns the result of f, or ErrRecovered if f panics. The caller must then discard the state that f
// may have changed. If f examines a statement while it holds a lock, it must release that lock with defer.
func Confine(log *slog.Logger, f func() error) (err error) {
	defer func() {
		value := recover()
		if value == nil {
			return
		}
		if _, planted := value.(Planted); !planted && testing.Testing() {
			panic(value)
		}
		recovered.Add(1)
		log.Error(Message, telemetry.KeyError, fmt.Sprint(value), telemetry.KeyStack, string(debug.Stack()))
		err = ErrRecovered
	}()
	return f()
}
