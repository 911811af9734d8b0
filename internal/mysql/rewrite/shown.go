package rewrite

import (
	"slices"
	"strings"
)

// ReadPrivilege is the privilege that lets an account read the cluster's binary log from a node. It
// is granted in place of REPLICATION SLAVE, because REPLICATION SLAVE would also let the account
// read mysqld's local binary log.
const ReadPrivilege = "GROUP_REPLICATION_STREAM"

// ShownGrantWarning is the warning that SHOW GRANTS returns if DisplayGrants has changed its result.
var ShownGrantWarning = ruleShownPrivileges.warning()

// staticOrder lists the static privileges that SHOW GRANTS can display for a client, in its order.
var staticOrder = func() []string {
	names := slices.Clone(AdminPrivileges)
	names = slices.Insert(names, slices.Index(names, "PROCESS"), "RELOAD")
	return slices.Insert(names, slices.Index(names, "REPLICATION CLIENT"), "REPLICATION SLAVE")
}()

// DisplayGrants rewrites the rows of SHOW GRANTS so that they list RELOAD and REPLICATION SLAVE,
// instead of the narrower privileges that the cluster granted in their place. Users expect the names
// that they wrote in GRANT, and tools check for these names.
//
// As in MySQL, the two appear in the first row, which has the static privileges. They stay in the
// row of their equivalents if the first row has another grant option, because executing the rows
// must restore the same privileges.
func DisplayGrants(rows []string) []string {
	var shown []string
	for i, row := range rows {
		stored := GlobalPrivileges(row)
		names := OriginalPrivileges(stored)
		if i == 0 || slices.Equal(names, stored) {
			shown = append(shown, row)
			continue
		}
		dynamic := slices.DeleteFunc(slices.Clone(names), func(p string) bool { return slices.Contains(staticOrder, p) })
		if first, ok := withStatic(shown[0], names[len(dynamic):], granteeOf(row)); ok {
			shown[0] = first
			names = dynamic
		}
		if len(names) > 0 {
			shown = append(shown, "GRANT "+strings.Join(names, ",")+onAll+granteeOf(row))
		}
	}
	return shown
}

// withStatic adds privileges to the first row of SHOW GRANTS. The grantee is the end of the row that
// they come from. The result is false if the first row cannot show their grant option.
func withStatic(first string, added []string, grantee string) (string, bool) {
	names := slices.Clone(added)
	for _, name := range GlobalPrivileges(first) {
		if name != "USAGE" {
			names = append(names, strings.TrimSpace(name))
		}
	}
	own := granteeOf(first)
	onlyUsage := len(names) == len(added)
	if grantee != own && (!onlyUsage || grantee != own+" WITH GRANT OPTION") {
		return "", false
	}
	ordered := slices.DeleteFunc(slices.Clone(staticOrder), func(p string) bool { return !slices.Contains(names, p) })
	return "GRANT " + strings.Join(ordered, ", ") + onAll + grantee, len(ordered) == len(names)
}

// granteeOf returns the end of a row of global privileges: the account, and any grant option.
func granteeOf(row string) string {
	_, grantee, _ := strings.Cut(row, onAll)
	return grantee
}

const onAll = " ON *.* TO "

// GlobalPrivileges returns the privilege list of a SHOW GRANTS row, split at its commas. It returns
// nil if the row does not grant global privileges. The names are not trimmed: the server separates
// static privileges with ", " and dynamic privileges with ",", so a static name can begin with a
// space.
func GlobalPrivileges(grant string) []string {
	privileges, _, ok := strings.Cut(grant, onAll)
	list, granted := strings.CutPrefix(privileges, "GRANT ")
	if !ok || !granted || strings.ContainsAny(list, "`'\"") {
		return nil
	}
	return strings.Split(list, ",")
}
