package proxy

import (
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// SearchGuard keeps clients from searching FULLTEXT indexes of the local server that may miss rows.
type SearchGuard interface {
	// Active reports whether there is such an index. It is called for each command, and must be cheap.
	Active() bool
	// Admit returns a *wire.Error if a command may search such an index. The script is nil if the
	// command's text is not known.
	Admit(script *sqltext.Script) error
}

// guardSearches is the stage that consults the SearchGuard. It acts on the node whose server
// executes the command.
func (d *dispatcher) guardSearches() result {
	guard := d.s.port.proxy.opt.Searches
	if guard == nil || !guard.Active() || d.s.target.Kind != RouteLocal {
		return next()
	}
	if code := d.payload[0]; code != wire.ComQuery && code != wire.ComStmtExecute {
		return next()
	}
	socket.HandOff(d.s.socket)
	script := d.script()
	if script.Text == "" && len(d.payload) > 1 {
		script = nil
	}
	return nextOrRefuse(guard.Admit(script))
}
