package mysqld

import (
	"cmp"
	"context"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

const (
	// SpareConnections is the number of connections that administrators can use when clients have
	// reached their limit.
	SpareConnections = 4
	// reservedConnections is the number of connections that are reserved for the agent and
	// administrators. The server's max_connections is the limit on client sessions plus this
	// number.
	reservedConnections = sqladmin.MaxConnections + 2 + SpareConnections
)

// SetMaxConnections changes the limit on client sessions, which is initially Config.MaxConnections.
// A decrease shows in the result of ClientLimit immediately. An increase takes effect at the next
// start, or when Apply is called.
func (o *Options) SetMaxConnections(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.maxConnections = n
}

// wantedConnections returns the desired limit on client sessions. The caller holds o.mu.
func (o *Options) wantedConnections() int { return cmp.Or(o.maxConnections, o.cfg.MaxConnections) }

// ClientLimit returns the number of sessions that clients may open. The server's max_connections is
// higher, because it includes reserved connections. The server therefore does not enforce this
// limit, and the caller must.
func (o *Options) ClientLimit() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	want := o.wantedConnections()
	return min(want, cmp.Or(o.applied.connections, want))
}

// applyConnections changes the running server's limit on client sessions, and returns the limit
// that is then in effect. It never lowers the limit below the number of open sessions. Otherwise
// the sessions above the limit would occupy the connections that are reserved for the agent and
// administrators.
func (o *Options) applyConnections(ctx context.Context, from, to int) (int, error) {
	if to < from {
		var open int
		const query = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Threads_connected'"
		if err := o.QueryRow(ctx, "count connections", query, &open); err != nil {
			return from, err
		}
		to = min(from, max(to, open))
	}
	if to == from {
		return from, nil
	}
	if err := o.Exec(ctx, "change option max_connections", "SET GLOBAL max_connections = ?", to+reservedConnections); err != nil {
		return from, err
	}
	return to, nil
}
