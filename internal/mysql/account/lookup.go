package account

import (
	"slices"
	"strings"
)

// accountsOfUser is a FROM clause for the rows of one user name, which is its parameter. The only index of mysql.user begins
// with the host. The join makes one lookup for each distinct host, instead of reading all accounts.
const accountsOfUser = "(SELECT host AS each_host FROM mysql.user GROUP BY host) hosts STRAIGHT_JOIN mysql.user ON host = each_host AND user = ?"

// maxLookups is the number of user names above which one scan of mysql.user replaces the lookups.
const maxLookups = 16

// selectAccounts returns a query for the accounts that the user names can log in to, including the anonymous ones. Without
// names, it selects all accounts.
func selectAccounts(columns string, users ...string) (query string, args []any) {
	if len(users) == 0 {
		return "SELECT " + columns + " FROM mysql.user", nil
	}
	args = []any{""}
	for _, user := range users {
		if strings.TrimRight(user, " ") != "" { // the column's collation ignores trailing spaces
			args = append(args, user)
		}
	}
	if len(args) > maxLookups {
		return "SELECT " + columns + " FROM mysql.user WHERE user IN (?" + strings.Repeat(", ?", len(args)-1) + ")", args
	}
	return strings.Join(slices.Repeat([]string{"SELECT " + columns + " FROM " + accountsOfUser}, len(args)), " UNION ALL "), args
}
