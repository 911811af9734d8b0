package peers

import "github.com/phxsql/phxsql/internal/platform/release"

// AtLeast reports whether all members run the given release or a later one. Once true, it stays
// true, because members of an earlier release are then refused.
func (p *Peers) AtLeast(v release.Number) bool { return p.o.Version == nil || p.o.Version() >= v }
