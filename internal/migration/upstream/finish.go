package upstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

const (
	// arriveLimit is how long the last transaction may take to arrive while nobody writes.
	arriveLimit = 30 * time.Second
	// idleLimit is the same where the server is not made read-only: until it has nothing more.
	idleLimit = 10 * time.Second
)

// endedKey is the key of the settings for Ended, as JSON.
const endedKey = "follow.ended"

// Ended is how a following has ended, by taking over.
type Ended struct {
	Source string `json:"source"`
	// File and Position are where the cluster's binary log went on.
	File     string    `json:"file"`
	Position uint64    `json:"position"`
	At       time.Time `json:"at"` // when nobody could write any more
	// GTIDs are all transactions that the cluster had, those of the copy included.
	GTIDs string `json:"gtids"`
	Lost  string `json:"lost,omitempty"`
}

// encode is for values of the settings, which are texts, numbers and times.
func encode(v any) (string, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return "", fmt.Errorf("encode setting: %w", err)
	}
	return string(b), nil
}

// takeOver has the cluster take over from the server that is read: nobody writes there any more,
// the last transaction arrives, and the following ends in the log. The members then elect a master
// as usual. If that fails the log says that the server is followed further, and only then it takes
// writes again: see letGo.
func (f *Follower) takeOver(ctx context.Context, st State, r *reading, src *source, done <-chan error) error {
	whole, err := f.lastTransaction(ctx, st, r, src)
	if err == nil {
		_ = r.conn.Close()
		_ = <-done // it was closed
		err = r.f.flush()
	}
	if err == nil {
		err = r.f.settled(ctx)
	}
	if _, txns, at := r.f.progress(); err == nil && txns > 0 {
		err = f.o.Journal.Confirm(ctx, r.f.epoch, at)
	}
	if err == nil {
		err = f.conclude(ctx, st, whole)
	}
	if err == nil {
		if err := src.stayReadOnly(ctx, st); err != nil {
			f.o.Logger.Info("the old server takes writes again when it is restarted", telemetry.KeyAddr, st.Addr(), telemetry.KeyError, err)
		}
		return errMoved
	}
	if ctx.Err() != nil {
		return errors.Join(errMoved, err) // whoever leads next goes on with it
	}
	if cutOff(err) && time.Since(st.Since) < arriveLimit {
		return err // the next connection goes on with it
	}
	f.refuse(ctx, err)
	return errors.Join(errMoved, err)
}

// cutOff reports that the server has not answered, as when the network is cut.
func cutOff(err error) bool {
	var refused *mysql.MySQLError
	return !errors.As(err, &refused) && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, errNotChosen)
}

// lastTransaction makes the server read-only, and returns when the log has the last transaction that it
// committed. Whole says that this is known: nobody could write there any more.
func (f *Follower) lastTransaction(ctx context.Context, st State, r *reading, src *source) (whole bool, err error) {
	ctx, lost := context.WithCancelCause(ctx)
	defer lost(nil)
	defer context.AfterFunc(r.ended, func() { lost(context.Cause(r.ended)) })()
	if !st.ReadOnly {
		err = src.quiesce(ctx)
	}
	if st.Force && (st.ReadOnly || err != nil) { // others see to it that nobody writes there
		begun := time.Now()
		err := await(ctx, idleLimit, func() bool { return r.idleSince(begun) })
		_ = f.ask(ctx, src) // what it has now is not here if it still writes
		a, asked := src.about(ctx)
		return asked == nil && a.superRO, err
	}
	if err != nil {
		return false, err
	}
	last, err := src.end(ctx)
	if err != nil {
		return false, err
	}
	return true, await(ctx, arriveLimit, func() bool { return f.has(st, last, r) })
}

// letGo has the server take writes again after the cluster did not take over, and notes that.
func (f *Follower) letGo(ctx context.Context, src *source) error {
	if err := src.release(ctx); err != nil {
		return err
	}
	_, err := f.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		st, ok := Followed(now)
		if !ok || !st.Release {
			return entry.Change{}, nil
		}
		st.Release = false
		text, err := st.encode()
		return entry.Change{By: "phxsql", Set: map[string]string{Key: text}}, err
	})
	return err
}

// has reports whether everything before an end of the server's binary log has been chosen.
func (f *Follower) has(st State, last end, r *reading) bool {
	if st.byPosition() {
		file, pos := r.reached()
		return file == last.file && pos >= last.position && r.f.empty()
	}
	before, err := gtid.ParseSet(st.GTIDs)
	if err != nil {
		return false
	}
	missing := last.executed.Clone()
	missing.Subtract(before)
	return f.o.Journal.Contains(missing)
}

// await waits for a condition that the reading brings about.
func await(ctx context.Context, limit time.Duration, met func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !met() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("the last transaction of the old server did not arrive: %w", context.Cause(ctx))
		}
	}
	return nil
}

// maxSetText is the longest set of GTIDs that is kept in the settings; a longer one must not keep the
// cluster from taking over.
const maxSetText = 24 << 10

func fits(set string) string {
	if len(set) > maxSetText {
		return set[:strings.LastIndexByte(set[:maxSetText], ',')+1] + "..."
	}
	return set
}

// conclude ends the following in the log. Whole says that nothing of the server's is missing.
func (f *Follower) conclude(ctx context.Context, st State, whole bool) error {
	all := f.o.Journal.Executed()
	if before, err := gtid.ParseSet(st.GTIDs); err == nil {
		all.Union(before)
	}
	e := Ended{Source: st.Addr(), At: st.Since, GTIDs: fits(all.String())}
	if !whole {
		e.Lost = fits(f.lost(st))
	}
	if b := f.o.Journal.Binlog(); len(b.Files) > 0 {
		last := b.Files[len(b.Files)-1]
		e.File, e.Position = journal.FileName(last.Number), last.Size
	}
	text, err := encode(e)
	if err != nil {
		return err
	}
	_, err = f.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: "phxsql", Set: map[string]string{endedKey: text}, Unset: []string{Key}}
		if _, ok := now.Values[MarkKey]; ok {
			c.Unset = append(c.Unset, MarkKey)
		}
		return c, nil
	})
	if err == nil {
		f.o.Logger.Info("the cluster has taken over from the followed server", telemetry.KeyAddr, st.Addr())
	}
	return err
}

// heard is what the other members said last of the following.
func (f *Follower) heard() []*api.FollowStatus {
	var list []*api.FollowStatus
	for _, a := range f.o.Peers.All(math.MaxInt64) {
		if a.Member.Follow != nil {
			list = append(list, a.Member.Follow)
		}
	}
	return list
}

// lost says what the server had, as far as any member knows, and the cluster has not.
func (f *Follower) lost(st State) string {
	if st.byPosition() {
		s, _ := f.o.Journal.Settings()
		return st.mark(s).unread(f.o.Journal.Executed())
	}
	f.mu.Lock()
	known := &gtid.Set{}
	known.Union(f.known)
	f.mu.Unlock()
	for _, s := range f.heard() {
		if set, err := gtid.ParseSet(s.SourceGTIDs); err == nil {
			known.Union(set)
		}
	}
	if before, err := gtid.ParseSet(st.GTIDs); err == nil {
		known.Subtract(before)
	}
	known.Subtract(f.o.Journal.Executed())
	return known.String()
}

// refuse has the cluster follow further, and says why it did not take over.
func (f *Follower) refuse(ctx context.Context, why error) {
	f.o.Logger.Warn("the cluster has not taken over", telemetry.KeyReason, why)
	_, err := f.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		st, ok := Followed(now)
		if !ok || !st.Finishing {
			return entry.Change{}, nil
		}
		st.Release = !st.ReadOnly
		st.Finishing, st.Force, st.Refused, st.Hint = false, false, why.Error(), api.HintOf(why)
		text, err := st.encode()
		return entry.Change{By: "phxsql", Set: map[string]string{Key: text}}, err
	})
	if err != nil {
		f.o.Logger.Warn("that the cluster has not taken over was not noted", telemetry.KeyError, err)
	}
}

// finishWithout is for a server that is not reached while the cluster is to take over.
func (f *Follower) finishWithout(ctx context.Context, st State, epoch uint64, why error) {
	if !st.Force {
		if time.Since(st.Since) > arriveLimit {
			f.refuse(ctx, hint.Add(fmt.Errorf("the old server is not reached: %w", why), "if it is lost, take over without it: 'phxsql import finish --force'"))
		}
		return
	}
	if !st.ReadOnly && time.Since(st.Since) < arriveLimit {
		return // it was reached when this began: perhaps only the network is cut
	}
	if err := f.o.Journal.Confirm(ctx, epoch, f.o.Journal.Through()); err != nil {
		return
	}
	if err := f.conclude(ctx, st, false); err != nil {
		f.o.Logger.Warn("not taken over yet", telemetry.KeyError, err)
	}
}
