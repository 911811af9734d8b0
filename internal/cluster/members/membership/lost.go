package membership

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// lostFileName is the file that lists removed members whose IDs are not yet in the setting
// members.retired. There are two possible causes: the cluster had no quorum at the removal (see
// package quorumloss), or updating the setting failed.
const lostFileName = "lost-members.json"

// WriteLost adds the IDs of removed members to lost-members.json in a node's data directory. Later,
// when that node is the leader, it adds the IDs to the list of former members in the replicated
// log. Other packages may call WriteLost only while the node is stopped.
func WriteLost(dir string, ids []paxos.NodeID) error {
	return updateLost(dir, func(lost []paxos.NodeID) []paxos.NodeID {
		return slices.Compact(slices.Sorted(slices.Values(append(lost, ids...))))
	})
}

// readLost returns the IDs that WriteLost has stored. A corrupt file is ignored.
func readLost(dir string) ([]paxos.NodeID, error) {
	lost, _, err := datadir.Load[[]paxos.NodeID](filepath.Join(dir, lostFileName))
	if errors.Is(err, datadir.ErrCorrupt) {
		return nil, nil
	}
	return lost, err
}

// updateLost replaces the stored IDs with the result of edit. It removes the file if none remain.
func updateLost(dir string, edit func([]paxos.NodeID) []paxos.NodeID) error {
	lost, err := readLost(dir)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, lostFileName)
	if lost = edit(lost); len(lost) == 0 {
		return datadir.Remove(path)
	}
	return datadir.Save(path, lost)
}

// recordRemoval adds a member that is about to be removed to the list of former members. It does
// nothing if id is 0.
//
// Writing the ID to the replicated log can fail because of the member itself, for example because
// it cannot be reached. Such a failure must not prevent the removal. recordRemoval then stores
// the ID in lost-members.json, and retireLost writes it to the log later. If recordRemoval returns
// an error, the member must not be removed.
func (s *Service) recordRemoval(ctx context.Context, id paxos.NodeID) error {
	if id == 0 {
		return nil
	}
	err := s.retire(ctx, id)
	if err == nil {
		return nil
	}
	s.o.Logger.Warn("IDs of former members not recorded", telemetry.KeyMember, uint64(id), telemetry.KeyError, err,
		telemetry.KeyHint, "retried automatically while this node is the leader")
	s.lostFile.Lock()
	defer s.lostFile.Unlock()
	if err := WriteLost(s.o.PendingJoin.dir, []paxos.NodeID{id}); err != nil {
		return fmt.Errorf("record the removal of member %d: %w", id, err)
	}
	return nil
}

// retireLost records in the replicated log that the members in lost-members.json are former
// members. It does nothing unless this node is the leader. It skips IDs that are still in the
// member list, because their removal has failed or is still in progress.
func (s *Service) retireLost(ctx context.Context) error {
	v := s.o.Group.Leader()
	if !v.Ready {
		return nil
	}
	gone, err := readLost(s.o.PendingJoin.dir)
	gone = slices.DeleteFunc(gone, func(id paxos.NodeID) bool {
		_, member := v.Members.Find(id)
		return member
	})
	if err != nil || len(gone) == 0 {
		return err
	}
	if err := s.retire(ctx, gone...); err != nil {
		return err
	}
	s.lostFile.Lock()
	defer s.lostFile.Unlock()
	return updateLost(s.o.PendingJoin.dir, func(lost []paxos.NodeID) []paxos.NodeID {
		return slices.DeleteFunc(lost, func(id paxos.NodeID) bool { return slices.Contains(gone, id) })
	})
}
