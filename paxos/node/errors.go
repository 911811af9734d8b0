package node

import (
	"errors"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/paxos"
)

var (
	// ErrNotLeader refuses a proposal on a member that does not lead. The value was not proposed.
	// Node.Leader returns the leader.
	ErrNotLeader = host.ErrNotLeader
	// ErrUnknown says that a value may be chosen, now or later, or never: the leadership, the Node
	// or the caller's context ended before the outcome was known.
	ErrUnknown = errors.New("outcome unknown: the value may be chosen now, later or never")
	// ErrOverload says that the value was not proposed: MaxInFlight was reached until the context
	// ended.
	ErrOverload = errors.New("too much in flight, not proposed")
	// ErrDiskFull says that the value was not proposed: the disk of this node has no room for the
	// log. Reads still work. Free space, or move leadership with Transfer.
	ErrDiskFull = host.ErrDiskFull
	// ErrTooLarge refuses a value above MaxValue.
	ErrTooLarge = errors.New("value too large")
	// ErrClosed says that the Node is closed.
	ErrClosed = host.ErrClosed
	// ErrNoGroup says that this node runs no such group.
	ErrNoGroup = errors.New("no such group on this node")
	// ErrNoLease says that this member does not lead, or has no valid lease.
	ErrNoLease = errors.New("no valid lease")
	// ErrLease refuses a lease length that is out of range.
	ErrLease = paxos.ErrLease
	// ErrTrimmed says that the requested instances were trimmed from the log.
	ErrTrimmed = errors.New("the requested part of the log is trimmed")
	// ErrWrongLog says that a member joined with another log than the one it has now.
	ErrWrongLog = errors.New("not the log that the member joined with")
	// ErrNoMajority refuses a membership change after which fewer than a majority of the voters
	// would be up and caught up: the group could not choose anything. It comes with ErrChange.
	ErrNoMajority = errors.New("no majority of the voters would be up")
	// ErrChange says that a membership change was refused.
	ErrChange = errors.New("membership change refused")
)
