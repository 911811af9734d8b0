package api

import "github.com/phxsql/phxsql/paxos"

// VirtualIP is the address that the cluster keeps on one of its members.
type VirtualIP struct {
	Address string `json:"address"`
	// Holder is the member that has the address, or 0 if the responding node knows of none.
	Holder paxos.NodeID `json:"holder"`
}
