package accountdiff

// credentials holds the passwords of a test sequence's accounts. The test uses it only to choose
// which password to send, not to predict the result. A login to the cluster must succeed if and
// only if the same login to the stock server succeeds.
type credentials map[account]passwords

type passwords struct{ current, previous string }

func (c credentials) create(password string, accounts []account) {
	for _, a := range accounts {
		if _, exists := c[a]; !exists {
			c[a] = passwords{password, "never valid"}
		}
	}
}

func (c credentials) change(a account, password string) {
	if old, exists := c[a]; exists {
		c[a] = passwords{password, old.current}
	}
}

// match returns the account that MySQL selects when the user logs in from a loopback address:
// user@localhost or user@'127.%' if one of them exists, and otherwise user@'%'.
func (c credentials) match(user string) account {
	for _, specific := range []account{{user, "localhost"}, {user, "127.%"}} {
		if _, exists := c[specific]; exists {
			return specific
		}
	}
	return account{user, "%"}
}
