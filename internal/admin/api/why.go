package api

import "github.com/phxsql/phxsql/internal/admin/events"

// WhyQuery selects events of the cluster's history.
type WhyQuery struct {
	// Last is the number of newest events; 0 is all.
	Last int
}

func (q *WhyQuery) params() []param { return []param{{"last", &q.Last}} }
func (q *WhyQuery) check() error    { return nil }

// WhyResult is the cluster's history.
type WhyResult struct {
	// Failovers are the failover reports, one for each change of master, oldest first.
	Failovers []events.FailoverReport `json:"accounts"`
	// Events are all events that the node knows, oldest first. Those that are not in the log yet
	// have no instance and come last.
	Events []events.Event `json:"events"`
	// OtherEvents are the remaining events, which belong to no change of master.
	OtherEvents []events.Event `json:"beside"`
	// Partition is present while the node is partitioned, and therefore lacks the latest events.
	Partition *Partition `json:"cut_off,omitempty"`
}
