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
	// reservedConnections is added to the clients' limit to give the server's max_connections, so
	// that the agent and administrators can always connect.
	reservedConnections = sqladmin.MaxConnections + 2 + SpareConnections
)

// SetMaxConnections replaces Config.MaxConnections. A lower limit takes effect immediately, and a
// higher one at the next start, or with Apply; see ClientLimit.
func (o *Options) SetMaxConnections(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.maxConnections = n
}

// wantedConnections returns the desired limit on client sessions. The caller holds o.mu.
func (o *Options) wantedConnections() int { return cmp.Or(o.maxConnections, o.cfg.MaxConnections) }

// ClientLimit returns the number of sessions that clients may open without using the reserved
// connections. The caller must enforce it, because the server does not.
func (o *Options) ClientLimit() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	want := o.wantedConnections()
	return min(want, cmp.Or(o.applied.connections, want))
}

// applyConnections changes the limit of the running server from one number of client sessions to
// another, and returns the limit that is then in effect. It lowers the limit only as far as the open
// sessions allow, because they would otherwise occupy the reserved connections.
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
