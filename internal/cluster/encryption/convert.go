package encryption

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/paxos"
)

// rolePoll is the interval at which a running conversion checks that its server is still the writable master.
const rolePoll = 20 * time.Millisecond

var (
	callEncrypt = peers.Declare[encryptRequest, api.EncryptResult]("encryption_convert")
	// callAbandon ends the callEncrypt with the given ID. The transport does not tell a handler that its caller has stopped waiting.
	callAbandon = peers.Declare[string, peers.Nothing]("encryption_abandon")
)

type encryptRequest struct {
	api.TableName
	// ID identifies the request for callAbandon.
	ID string `json:"id,omitempty"`
}

// EncryptTable serves api.EncryptTable. If ctx ends, it ends the copy, because writes to the table wait for that.
func (s *Service) EncryptTable(ctx context.Context, req api.EncryptRequest) (res api.EncryptResult, err error) {
	id := rand.Text()
	err = callEncrypt.CallMaster(ctx, s.o.Peers, 0, encryptRequest{req.TableName, id}, &res)
	if ctx.Err() != nil {
		callAbandon.AskOthers(context.WithoutCancel(ctx), s.o.Peers, id) // nobody waits for the result
	}
	return res, err
}

func (s *Service) onAbandon(_ context.Context, _ paxos.NodeID, id string) (peers.Nothing, error) {
	if cancel, found := s.requests.Load(id); found {
		cancel.(context.CancelFunc)()
	}
	return peers.Nothing{}, nil
}

func (s *Service) onEncrypt(ctx context.Context, _ paxos.NodeID, req encryptRequest) (res api.EncryptResult, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.requests.Store(req.ID, cancel)
	defer s.requests.Delete(req.ID)
	if err := s.enable(ctx); err != nil {
		return res, err
	}
	if !s.Enabled() {
		return res, api.Refused("encryption_off", "tables cannot be encrypted while "+cmp.Or(s.obstacle(), "the leader changes"),
			"see 'phxsql encryption status'")
	}
	if !s.converting.TryLock() {
		return res, api.Refused("busy", "another table is being encrypted", "wait until it has finished")
	}
	defer s.converting.Unlock()
	if s.o.Postponed() {
		if err := retry.Until(ctx, rolePoll, func() bool { return !s.o.Postponed() }); err != nil {
			return res, err
		}
		if !s.o.Writable() {
			return res, peers.LeaderMoved() // the caller asks the next master
		}
	}
	began := time.Now()
	err = s.convert(ctx, table.Name{Schema: req.Schema, Name: req.Table})
	return api.EncryptResult{Took: api.Seconds(time.Since(began))}, err
}

// convert encrypts a table if it exists and is plain.
func (s *Service) convert(ctx context.Context, name table.Name) error {
	return s.whileWritable(ctx, func(ctx context.Context) error {
		if plain, err := s.o.Tables.IsPlain(ctx, name); !plain || err != nil {
			return err
		}
		size, err := s.o.Tables.CopySize(ctx, name)
		if err != nil {
			return err
		}
		if why := lackOfSpace(s.space(ctx), size); why != "" {
			return api.Refused(problem.NotEncrypted, why, "the table is unchanged; add space, and repeat the command")
		}
		defer s.copying.Store(nil)
		running := &runningCopy{}
		return running.explain(s.o.Tables.EncryptTable(ctx, name, func(connections ...uint32) {
			running.connections = connections
			s.copying.Store(running)
		}))
	})
}

// runningCopy is the conversion of one table.
type runningCopy struct {
	connections []uint32
	ended       atomic.Pointer[string] // why a guard has ended it
}

// explain turns the errors that concern only this table into refusals.
func (c *runningCopy) explain(err error) error {
	const repeat = "the table is unchanged; remove the cause, and repeat the command"
	switch ended := c.ended.Load(); {
	case err != nil && ended != nil:
		return api.Refused(problem.NotEncrypted, *ended, repeat)
	case errors.Is(err, sqladmin.ErrNotPreserved):
		return api.Refused(problem.NotEncrypted, err.Error(),
			"the table is unchanged; to accept the change, run ALTER TABLE ... ENCRYPTION='Y' in a session with the application's settings")
	case errors.Is(err, schema.ErrNotFound):
		return api.Refused(problem.NotEncrypted, err.Error(), repeat)
	}
	if refusal, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return api.Refused(problem.NotEncrypted, refusal.Error(), cmp.Or(remedies[refusal.Number], repeat))
	}
	return err
}

// remedies has the hints for those errors of MySQL whose messages do not say what to do.
var remedies = map[uint16]string{
	wire.CodeLockWaitTimeout: "a long transaction or statement uses the table; find it with 'phxsql session list', and repeat the command",
	wire.CodeSchemaReadOnly:  "run ALTER DATABASE ... READ ONLY = 0, repeat the command, and make the database read-only again",
	wire.CodeInvalidDocID:    "the values of FTS_DOC_ID have a gap; drop the FULLTEXT indexes, repeat the command, and add them again",
}

// Interrupting tells a conversion why the statement of a connection is about to be ended, if that is one of its own.
func (s *Service) Interrupting(connection uint32, reason string) {
	if c := s.copying.Load(); c != nil && slices.Contains(c.connections, connection) {
		c.ended.Store(&reason)
	}
}

// whileWritable cancels a change when the server is to become read-only. A switchover would have to kill the server
// to end the agent's own statements.
func (s *Service) whileWritable(ctx context.Context, change func(context.Context) error) error {
	ended := api.Unavailable("not_master", "the master has changed, or is read-only", "repeat the command when the cluster accepts writes")
	if !s.o.Writable() {
		return ended
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		_ = retry.Until(ctx, rolePoll, func() bool { return !s.o.Writable() })
		cancel(ended)
	}()
	return change(ctx)
}

// keepDefaults makes the master encrypt what needs no copy. Its attempts become rarer, because each wait for a lock
// delays clients.
func (s *Service) keepDefaults(ctx context.Context) {
	backoff := retry.Backoff{Min: surveyPause, Max: time.Minute}
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.surveyed:
		}
		plain := s.last.Load().objects
		plain.Dictionary = plain.Dictionary || slices.ContainsFunc(s.members(), s.hasPlainDictionary)
		if !s.Enabled() || !s.o.Writable() || (!plain.Dictionary && len(plain.Schemas) == 0) {
			backoff.Reset()
			continue
		}
		err := s.whileWritable(ctx, func(ctx context.Context) error { return s.encryptDefaults(ctx, plain) })
		if err != nil && ctx.Err() == nil {
			s.o.Logger.Warn("schemas not encrypted yet", telemetry.KeyError, err)
		}
		s.survey(ctx)
		_ = retry.Sleep(ctx, backoff.Next())
	}
}

// hasPlainDictionary asks about a follower that has caught up. It can differ from the master, because a server
// that restarts completes an interrupted ALTER TABLESPACE without replicating it.
func (s *Service) hasPlainDictionary(m paxos.Member) bool {
	a, alive := s.o.Peers.Alive(m.ID)
	return alive && a.Near && a.Member.Encryption != nil && a.Member.Encryption.PlainDictionary
}

func (s *Service) encryptDefaults(ctx context.Context, plain sqladmin.PlainObjects) (first error) {
	for _, name := range plain.Schemas {
		first = cmp.Or(first, s.o.Tables.EncryptSchema(ctx, name))
	}
	if plain.Dictionary {
		return errors.Join(first, s.o.Tables.EncryptDictionary(ctx))
	}
	return first
}
