package rolling

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// checkReaders returns RefusedReaders for the cluster. It asks the master too, because only a node whose
// mysqld runs knows the foreign keys.
func checkReaders(ctx context.Context, c *api.Client, st api.Status) (config.Faults, error) {
	if st.ClusterVersion >= release.V5 {
		return nil, nil
	}
	list, err := api.ListReaders.Call(ctx, c)
	if master, ok := st.CurrentMaster(); ok && err == nil && len(list.Notes) == 0 {
		if theirs, err := api.ListReaders.Call(ctx, c.At(master.AdminAddr)); err == nil { // a tunnel may reach only one node
			list.Notes = theirs.Notes
		}
	}
	return RefusedReaders(st, list), err
}

// RefusedReaders returns a fault for each reader that an upgrade from release 1.4 may stop, because the
// log lacks the rows that foreign keys change. That release does not tell MySQL replicas from other
// readers, so they are named too.
func RefusedReaders(st api.Status, list api.ReaderList) (faults config.Faults) {
	at := slices.IndexFunc(list.Notes, func(note string) bool { return strings.HasPrefix(note, api.CascadesNote) })
	if at < 0 || st.ClusterVersion >= release.V5 {
		return nil
	}
	cascades, _, _ := strings.Cut(list.Notes[at], " without logging them")
	for _, name := range unallowedReaders(list) {
		faults = append(faults, config.Fault{
			Key:    "reader " + name,
			Reason: cascades + " without logging them, so the new release refuses this reader, unless it is a MySQL replica, a standby or mysqlbinlog",
			Hint:   fmt.Sprintf("run 'phxsql reader allow %s --accept %s' with the new program; the reader then keeps running", name, api.MissingCascades),
		})
	}
	return faults
}

// unallowedReaders returns the connected and the registered readers that are neither allowed nor known to be replicas.
func unallowedReaders(list api.ReaderList) (names []string) {
	allowed := slices.Clone(list.Allowed)
	for _, r := range list.Kept {
		if name, ok := strings.CutPrefix(r.Name, api.AllowedPrefix); ok {
			allowed = append(allowed, name)
		}
	}
	var connected []string
	for _, r := range list.Readers {
		user := r.Account[:max(strings.LastIndexByte(r.Account, '@'), 0)]
		own := []string{user, r.Account, r.Name}
		connected = append(connected, own...)
		if !r.Replica && r.ServerID != binlog.ClusterReplicaID && !slices.ContainsFunc(own, func(n string) bool { return slices.Contains(allowed, n) }) {
			names = append(names, user)
		}
	}
	for _, r := range list.Kept {
		if !r.Replica && !strings.HasPrefix(r.Name, api.AllowedPrefix) && !slices.Contains(allowed, r.Name) && !slices.Contains(connected, r.Name) {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
