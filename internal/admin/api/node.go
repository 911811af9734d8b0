package api

import (
	"context"
	"net"

	"github.com/phxsql/phxsql/paxos"
)

// Node is the backend of the server. Its methods are called concurrently. The errors that they
// return determine the response; see Error.
type Node interface {
	// Status returns the node's view of the cluster. It does not wait for other nodes, and also
	// works on a blank node.
	Status(ctx context.Context) (Status, error)
	// Init creates a cluster from blank nodes, including this one. It returns when the cluster
	// serves and the account exists. A node that belongs to a cluster refuses.
	Init(ctx context.Context, req InitRequest) (InitResult, error)
	// Switchover makes the member with the given name or ID the master, and returns when it serves.
	// If to is empty, the cluster chooses. It can be called on any member. It succeeds if that
	// member is already the master.
	Switchover(ctx context.Context, to string) error
	// AddMember admits a new, running node, and returns when it is a learner. The node then obtains
	// the data and its role automatically. The call can be repeated, on any member.
	AddMember(ctx context.Context, req AddRequest) (MembersResult, error)
	// RemoveMember removes a member by name or ID, after a switchover if it is the master. force
	// allows a removal that leaves no running quorum.
	RemoveMember(ctx context.Context, who string, force bool) (MembersResult, error)
	// ChangeRole makes a learner a voter, or a voter a learner.
	ChangeRole(ctx context.Context, member, role string) (MembersResult, error)
	// RotateAccounts rotates the passwords of the agents' accounts on all members, and returns when
	// the running members have applied them. It can be called on any member.
	RotateAccounts(ctx context.Context, req RotateRequest) (RotateResult, error)
	// Accounts lists the client accounts on this node's mysqld.
	Accounts(ctx context.Context) (AccountList, error)
	// ResetAccount resets the password of a client account. It can be called on any member; the
	// cluster must have a master.
	ResetAccount(ctx context.Context, req ResetRequest) (ResetResult, error)
	// RestartMember gracefully restarts a member other than the master, if a quorum remains without
	// it. It returns when the member has agreed. It can be called on any member.
	RestartMember(ctx context.Context, who string) error
	// CreateToken creates a single-use join token, or a token for this API.
	CreateToken(ctx context.Context, req TokenRequest) (TokenResult, error)
	// Tokens returns the tokens that this node knows of.
	Tokens(ctx context.Context) (TokenList, error)
	// RevokeToken revokes a token. It can be called on any member.
	RevokeToken(ctx context.Context, req RevokeRequest) (TokenInfo, error)
	// Redeem exchanges a token for the cluster secret. A refused request does not use up the token.
	Redeem(ctx context.Context, req RedeemRequest) (RedeemResult, error)
	// Settings returns the settings as this node knows them.
	Settings(ctx context.Context) (SettingsResult, error)
	// SettingsHistory returns the latest changes of the settings, oldest first.
	SettingsHistory(ctx context.Context) (SettingsHistory, error)
	// ChangeSettings changes cluster-wide settings and returns when the change is chosen. It can be
	// called on any member.
	ChangeSettings(ctx context.Context, req SettingsRequest) (SettingsResult, error)
	// CopyStream returns a connection to the node's mysqld, for another member that clones it. The
	// caller must close it.
	CopyStream(ctx context.Context) (net.Conn, error)
	// LogDump calls f for each chosen entry in the inclusive range from..to, in ascending order. A
	// from of 0 is the oldest retained entry, and a to of 0 the latest one chosen when the call
	// starts. If f returns an error, LogDump stops and returns it.
	LogDump(ctx context.Context, from, to paxos.Instance, f func(LogEntry) error) error
}
