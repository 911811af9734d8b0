package api

import (
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// ClientPath describes whether new clients can connect through a member.
type ClientPath struct {
	// Ports has the result of the member's test of each of its client ports.
	Ports []PortTest `json:"ports"`
	// Serves is true if the member knows of nothing that keeps new clients out.
	Serves bool `json:"serves"`
	// Connections has the entries "server" (engine.max_connections), "rw" and "ro"
	// (proxy.max_connections). The splitting port counts as "rw". A witness has no entry "server".
	Connections []Usage `json:"connections"`
	// Files has the file descriptors of the processes "agent" and "mysqld", as far as they are known.
	Files []Usage `json:"files,omitempty"`
	// Logins is the number of successful logins through this member in the last minute.
	Logins uint64 `json:"logins"`
	// FailedLogins counts the refused and failed logins of the last minute, most frequent cause first.
	FailedLogins []FailedLogins `json:"failed_logins,omitempty"`
	// Unreachable lists the client ports of running members to which this member cannot connect.
	Unreachable []UnreachablePort `json:"unreachable,omitempty"`
}

// PortState is the result of a test of a client port, in one word.
type PortState string

// The states of a client port.
const (
	PortOK      PortState = "ok"      // a new client reaches a server
	PortWaiting PortState = "waiting" // the port has no server at present, as during a failover
	PortFailing PortState = "failing" // the tests have failed for several seconds
)

// PortTest is the result of a member's test of one of its client ports.
type PortTest struct {
	// Port is "rw", "ro" or "split".
	Port string `json:"port"`
	// Address is the port's advertised address.
	Address string    `json:"address"`
	State   PortState `json:"state"`
	// Cause is the name of the problem, and Reason describes it. Both are absent in the state "ok".
	Cause  string `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// Usage is the consumption of a limited resource.
type Usage struct {
	Name  string `json:"name"`
	Used  int    `json:"used"`
	Limit int    `json:"limit"`
}

// FailedLogins is the number of logins that were refused or failed for one cause.
type FailedLogins struct {
	Cause string `json:"cause"`
	Count uint64 `json:"count"`
	// ByClient is true if the cause lies with the client, as a wrong password does.
	ByClient bool `json:"by_client,omitempty"`
}

// UnreachablePort is a client port of another member that does not accept connections.
type UnreachablePort struct {
	Member paxos.NodeID `json:"member"`
	// Boot is the member's MemberStatus.Boot at the time of the test.
	Boot string `json:"boot"`
	Port string `json:"port"`
}

// Certificate is a certificate that a member presents or trusts.
type Certificate struct {
	// Use is "clients" (presented on the client ports, and to browsers on the admin port), "client_ca"
	// (verifies clients), "cluster_ca" (signs the certificates that members issue to themselves) or "node"
	// (presented on the peer and admin ports).
	Use     string `json:"use"`
	Subject string `json:"subject,omitempty"`
	// File is absent if the member has issued the certificate itself.
	File      string    `json:"file,omitempty"`
	NotBefore time.Time `json:"not_before,omitzero"`
	Expires   time.Time `json:"expires"`
	// Automatic is true if the member renews the certificate itself.
	Automatic bool `json:"automatic,omitempty"`
}
