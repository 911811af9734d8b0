package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// busyWait is how long a rotation waits for a member's clone, backup or change of role.
	busyWait = time.Minute
	// rotateTimeout limits the rotation on one member, which rewrites the header of each table.
	rotateTimeout = 10 * time.Minute
)

var callRotate = peers.Declare[peers.Nothing, peers.Nothing]("encryption_rotate")

// codeNoKeys is the refusal of a member that has nothing to rotate.
const codeNoKeys = "encryption_off"

// RotateKeys serves api.RotateKeys. It first checks the key volumes of all members. It then rotates the members' keys
// one by one, the master's last, and stops at the first failure. It skips members that are down or have no keys.
func (s *Service) RotateKeys(ctx context.Context, _ api.RotateRequest) (api.KeyRotation, error) {
	members := s.members()
	failed := s.volumeFaults(ctx, members)
	var stopper *paxos.Member
	if at := slices.IndexFunc(members, func(m paxos.Member) bool { return failed[m.ID] != "" }); at >= 0 {
		stopper = &members[at]
	}
	for _, m := range masterLast(members, s.o.Peers.Master()) {
		if stopper != nil {
			failed[m.ID] = cmp.Or(failed[m.ID], fmt.Sprintf("not attempted, because of the failure on member %d", stopper.ID))
		} else if _, err := ask(ctx, s, callRotate, m.ID); err != nil {
			failed[m.ID] = err.Error()
			if !skipped(err) {
				stopper = &m
			}
		}
	}
	res := api.KeyRotation{Members: []api.MemberRotation{}}
	for _, m := range members {
		res.Members = append(res.Members, api.MemberRotation{ID: m.ID, Name: m.Name, Failed: rowdata.Message(api.OneLine(failed[m.ID]))})
	}
	return res, nil
}

func masterLast(members []paxos.Member, master paxos.NodeID) []paxos.Member {
	at := slices.IndexFunc(members, func(m paxos.Member) bool { return m.ID == master })
	if at < 0 {
		return members
	}
	return slices.Concat(members[:at], members[at+1:], members[at:at+1])
}

// skipped reports whether an error of callRotate means that the member has not begun a rotation.
func skipped(err error) bool {
	refusal, refused := errors.AsType[*api.Error](err)
	return errors.Is(err, errUnreachable) || (refused && refusal.Name == codeNoKeys)
}

func (s *Service) onRotate(ctx context.Context, _ paxos.NodeID, none peers.Nothing) (peers.Nothing, error) {
	if s.o.Storage == nil {
		return none, api.Refused(codeNoKeys, "the member has no "+config.KeyDirKey, "")
	}
	ctx, cancel := context.WithTimeout(ctx, rotateTimeout)
	defer cancel()
	var err error
	_, ended := retry.Within(ctx, busyWait, time.Second, func() (bool, error) {
		err = s.o.Storage.Rotate(ctx)
		return !errors.Is(err, sqladmin.ErrBusy), nil
	})
	if err != nil || ended != nil {
		return none, errors.Join(err, ended)
	}
	s.o.Logger.Info("encryption keys rotated")
	return none, nil
}
