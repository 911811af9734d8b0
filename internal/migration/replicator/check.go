package replicator

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// callCheck is the RPC that asks the leader to test its connections to a source.
var callCheck = peers.Declare[api.FollowCheck, api.FollowStatus]("follow_check")

// CheckFollow tests whether the leader can replicate from a source server; see api.CheckFollow.
func (f *Replicator) CheckFollow(ctx context.Context, req api.FollowCheck) (st api.FollowStatus, err error) {
	err = callCheck.CallLeader(ctx, f.o.Peers, req, &st)
	return st, err
}

func (f *Replicator) onCheck(ctx context.Context, _ paxos.NodeID, req api.FollowCheck) (st api.FollowStatus, _ error) {
	creds := login{Addrs: req.Addrs, User: req.User, Password: req.Password, TLS: endpoint.TLSMode(req.TLS), CA: req.CA, Pins: req.Pins}
	if err := f.tryDump(ctx, creds); err != nil {
		st.Problem = &api.Problem{Name: problem.SourceRefuses, Reason: err.Error(),
			Hint: remedy.Of(problem.SourceRefuses, remedy.English)}
	}
	return st, nil
}

// tryDump tests whether replication from the source would work. It opens an SQL connection and a
// binary log connection, and requests the binary log from its current end.
func (f *Replicator) tryDump(ctx context.Context, creds login) error {
	src, err := openSource(creds)
	if err != nil {
		return err
	}
	defer src.close()
	info, err := src.info(ctx)
	if err != nil || !info.binlog { // the command's own check reports a missing binary log
		return err
	}
	end, err := src.end(ctx)
	if err != nil {
		return err
	}
	r, at := &stream{}, dumpStart{file: end.file, position: min(end.position, 1<<32-1), probe: true}
	if info.gtids {
		at.executed = end.executed
	}
	if err := f.request(ctx, r, creds, at); err != nil {
		return err
	}
	defer r.conn.Close() //nolint:errcheck // the connection was only used for reading
	return r.readStart()
}
