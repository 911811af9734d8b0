package node

import (
	"errors"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/paxos"
)

var (
	// ErrNotLeader is returned for a proposal on a member that is not the leader. The value was not
	// proposed. Node.Leader returns the leader.
	ErrNotLeader = host.ErrNotLeader
	// ErrUnknown means that a value may or may not be chosen, now or later: leadership was lost,
	// the Node was closed or the caller's context ended before the outcome was known.
	ErrUnknown = errors.New("outcome unknown: the value may be chosen now, later or never")
	// ErrOverload means that the value was not proposed, because the group's pending proposals
	// stayed at the Options.MaxInFlight limit until the context ended.
	ErrOverload = errors.New("too many pending proposals; the value was not proposed")
	// ErrDiskFull means that the value was not proposed, because this node's log disk is full.
	// Reads still work. Free up space, or move leadership with Transfer.
	ErrDiskFull = host.ErrDiskFull
	// ErrTooLarge is returned for a value larger than MaxValue.
	ErrTooLarge = errors.New("value too large")
	// ErrClosed means that the Node is closed.
	ErrClosed = host.ErrClosed
	// ErrNoGroup means that this node runs no such group.
	ErrNoGroup = errors.New("no such group on this node")
	// ErrNoLease means that this member is not the leader, or has no valid lease.
	ErrNoLease = errors.New("no valid lease")
	// ErrLease is returned for a lease duration that is out of range.
	ErrLease = paxos.ErrLease
	// ErrTrimmed means that the requested instances were trimmed from the log.
	ErrTrimmed = errors.New("the requested part of the log is trimmed")
	// ErrWrongLog means that a member's log differs from the log with which it joined the group,
	// for example because its disk was replaced.
	ErrWrongLog = errors.New("not the log that the member joined with")
	// ErrNoMajority is returned for a membership change that would stall the group: afterward,
	// fewer than a majority of the voters would be up and caught up. The error also wraps
	// ErrChange.
	ErrNoMajority = errors.New("no majority of the voters would be up")
	// ErrChange means that a membership change was refused.
	ErrChange = errors.New("membership change refused")
)
