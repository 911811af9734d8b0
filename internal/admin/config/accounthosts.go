package config

// AccountHostsKey is the setting that decides what a node does if it cannot pass client addresses to
// mysqld, which then sees every client as localhost.
const AccountHostsKey = "proxy.account_hosts"

// The values of AccountHostsKey.
const (
	HostsEnforce = "enforce" // refuse a client that would get another account than its address selects
	HostsWarn    = "warn"    // admit it, and report that in the status
	HostsIgnore  = "ignore"  // admit it; the operator has accepted that
)

// RiskLocalhostClients is the name of HostsIgnore for the flag --accept.
const RiskLocalhostClients = "localhost_clients"
