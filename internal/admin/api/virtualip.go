package api

import "github.com/phxsql/phxsql/paxos"

// VirtualIP describes the cluster's virtual IP address, and the member that currently holds it.
type VirtualIP struct {
	Address string `json:"address"`
	// Holder is the member that has the address, or 0 if the responding node knows of none.
	Holder paxos.NodeID `json:"holder"`
}
