package credential

import "slices"

// RelayedLogin is a login that a node relays to a server outside the cluster. That server sees the
// node's connection, and not the client's.
type RelayedLogin struct {
	User string
	// Client is the client's IP address, and Node is the address from which the node connects.
	Client, Node string
	// AddsTLS is set if the node's connection uses TLS, and the client's does not.
	AddsTLS bool
}

// Select returns the accounts that the server may choose for the node's connection, and those that
// it would choose for the client's own. The parameter nodeHost is the node's host as the server
// reports it, which can be a name or a translated address.
func (l RelayedLogin) Select(accounts []Account, nodeHost string) (relayed, direct []Account) {
	relayed = slices.Concat(Select(accounts, nodeHost), Select(accounts, l.Node))
	if l.Client == l.Node {
		return relayed, relayed
	}
	return relayed, Select(accounts, l.Client)
}
