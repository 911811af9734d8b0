package sqladmin

import (
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// lateChange is how long a SET GLOBAL without a response is expected to take effect at any moment.
const lateChange = time.Minute

// globalChanges counts the changes of the server's global variables. Only the agent's account has the privilege to make them.
type globalChanges struct {
	mu        sync.Mutex
	count     uint64
	running   int
	uncertain time.Time // when a change last ended without a response
}

// routineChange matches an assignment that the agent makes often, to a variable that sessions do not copy.
var routineChange = regexp.MustCompile(`^SET GLOBAL (gtid_purged|(super_)?read_only|(rpl_semi_sync|innodb_buffer_pool|clone)_\w+) = [^,]*$`)

func changesGlobals(statement string) bool {
	return (strings.HasPrefix(statement, "SET GLOBAL ") || strings.HasPrefix(statement, "SET PERSIST ")) && !routineChange.MatchString(statement)
}

func (g *globalChanges) begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running++
}

// end gets the result of the change.
func (g *globalChanges) end(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	g.count++
	if err != nil && !wire.IsServerError(err) {
		g.uncertain = time.Now()
	}
}

// ResetGlobals is called before the server starts, and reads its options again.
func (c *Client) ResetGlobals() {
	g := c.globals
	g.mu.Lock()
	defer g.mu.Unlock()
	g.count++
	g.uncertain = time.Time{}
}

// GlobalsGeneration identifies the current values of the global variables that sessions copy. If two calls return the
// same number, no value has changed between them. It returns 0 while a value may be changing. Such a variable must
// therefore be set only with Client.Exec.
func (c *Client) GlobalsGeneration() uint64 {
	g := c.globals
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running > 0 || (!g.uncertain.IsZero() && time.Since(g.uncertain) < lateChange) {
		return 0
	}
	return g.count + 1
}
