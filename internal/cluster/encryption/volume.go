package encryption

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// volumePause is the time between two checks of the key volume.
	volumePause = 3 * time.Second
	// volumeLimit is the duration of a check at which the key volume counts as slow. It is below peers.AskLimit.
	volumeLimit = 3 * time.Second
)

var callCheckVolume = peers.Declare[peers.Nothing, volumeReply]("encryption_check_volume")

type volumeReply struct {
	// Fault says why the member cannot store new keys. It is empty if it can, or has no key directory.
	Fault string `json:"fault,omitempty"`
}

// KeyVolume is the volume of a node's key directory. Its methods block while the volume hangs.
type KeyVolume interface {
	// Verify returns an error if the node could not start with its key directory as it is now.
	Verify() error
	// Probe returns an error if the directory cannot take new keys. Otherwise, it completes the writes that were postponed.
	Probe(ctx context.Context) error
}

// volumeWatch knows the state of a KeyVolume.
type volumeWatch struct {
	volume  KeyVolume
	checks  datadir.Bounded
	problem atomic.Pointer[api.Problem]
}

// missingKeys is an error of KeyVolume.Verify.
type missingKeys struct{ error }

// check examines the volume now, and returns its problem or nil.
func (w *volumeWatch) check(ctx context.Context) *api.Problem {
	err := w.checks.Run(ctx, volumeLimit, func() error {
		if err := w.volume.Verify(); err != nil {
			return missingKeys{err}
		}
		return w.volume.Probe(ctx)
	})
	found := volumeProblem(err)
	if ctx.Err() == nil {
		w.problem.Store(found)
	}
	return found
}

func volumeProblem(err error) *api.Problem {
	if err == nil {
		return nil
	}
	if _, missing := errors.AsType[missingKeys](err); missing {
		return &api.Problem{
			Name: problem.KeyringMissing, Reason: "the node could not start again: " + err.Error(),
			Hint: "mount or put back " + config.KeyDirKey + "; if its files are lost, replace the member",
		}
	}
	return &api.Problem{Name: problem.KeyVolumeUnwritable, Reason: config.KeyDirKey + " cannot take new keys: " + api.OneLine(err.Error())}
}

func (w *volumeWatch) run(ctx context.Context) {
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; pause = volumePause {
		w.check(ctx)
	}
}

// problems returns the result of the last check. It never blocks.
func (w *volumeWatch) problems() []api.Problem {
	if p := w.problem.Load(); p != nil {
		return []api.Problem{*p}
	}
	return nil
}

// CheckVolume examines this node's key volume now, if it has one. It returns an error unless the volume can take new keys.
func (s *Service) CheckVolume(ctx context.Context) error {
	if s.o.Volume == nil {
		return nil
	}
	if p := s.volume.check(ctx); p != nil {
		return errors.New(p.Reason)
	}
	return nil
}

func (s *Service) onCheckVolume(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (reply volumeReply, err error) {
	if fault := s.CheckVolume(ctx); fault != nil {
		reply.Fault = fault.Error()
	}
	return reply, nil
}

// volumeFaults checks the key volumes of all members. A member that is down cannot be checked.
func (s *Service) volumeFaults(ctx context.Context, members []paxos.Member) map[paxos.NodeID]string {
	var ids []paxos.NodeID
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	faults := map[paxos.NodeID]string{}
	for i, reply := range callCheckVolume.AskEach(ctx, s.o.Peers, ids, peers.Nothing{}) {
		if reply.Err == nil && reply.Value.Fault != "" {
			faults[ids[i]] = reply.Value.Fault
		}
	}
	return faults
}

// ApproveRotation decides on an ALTER INSTANCE ROTATE that mysqld has begun, however the statement has reached it. The
// master refuses it if a member cannot store new keys. A server that replicates must apply what its source has logged.
func (s *Service) ApproveRotation(ctx context.Context) error {
	if !s.o.Writable() || s.o.Replicating() {
		return nil
	}
	members := s.members()
	faults := s.volumeFaults(ctx, members)
	for _, m := range members {
		if fault, found := faults[m.ID]; found {
			return fmt.Errorf("member %d: %s", m.ID, fault)
		}
	}
	return nil
}
