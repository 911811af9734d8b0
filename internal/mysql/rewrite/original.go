package rewrite

import "slices"

// OriginalPrivileges maps the cluster's replacement privileges back to the global privileges that
// they replace, such as RELOAD. The result is meant for a server outside the cluster. Names are in
// uppercase.
func OriginalPrivileges(names []string) []string {
	has := func(list []string) bool {
		return !slices.ContainsFunc(list, func(p string) bool { return !slices.Contains(names, p) })
	}
	if has(allClientPrivileges) {
		return []string{"ALL PRIVILEGES"}
	}
	for _, original := range []string{"RELOAD", "REPLICATION SLAVE"} {
		if instead := equivalents[original]; has(instead) {
			names = append(slices.DeleteFunc(slices.Clone(names), func(p string) bool { return slices.Contains(instead, p) }), original)
		}
	}
	return names
}
