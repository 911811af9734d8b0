package rebuild

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// A node with a new, empty data directory can get its data in two ways: by replaying the log, if
// the log is complete, or by cloning another member. It replays the log unless cloning would be
// clearly faster. The estimate uses the bytes to replay and to clone, the donor's transfer rate,
// and this node's replay rate. A configured replay rate is assumed until the real one has been
// measured. A node whose data is already verified never clones just to catch up faster.

// callDistance is the peer call that measures a server's backlog. The called member reports how
// many bytes of its log the caller's server has yet to apply.
var callDistance = peers.Declare[distanceRequest, distanceAnswer]("distance")

type distanceRequest struct {
	Executed string `json:"executed"`
}

type distanceAnswer struct {
	// Bytes is the size of the part of the log that the server has not executed. It is valid only
	// if LogComplete is set.
	Bytes       int64 `json:"bytes"`
	LogComplete bool  `json:"whole"` // the log still has all transactions that the server lacks
}

func (s *Rebuilder) onDistance(_ context.Context, _ paxos.NodeID, req distanceRequest) (distanceAnswer, error) {
	set, err := gtid.ParseSet(req.Executed)
	if err != nil {
		return distanceAnswer{}, err
	}
	n, _, err := s.o.Journal.Distance(set)
	return distanceAnswer{Bytes: int64(n), LogComplete: err == nil}, nil
}

const (
	replayCheckInterval = time.Second
	// reevaluateInterval is the interval at which cloning is reconsidered during a replay.
	reevaluateInterval = 10 * time.Second
	// rateKnownAfter is how long the replay must run before its measured rate is used.
	rateKnownAfter = 5 * time.Second
	// cloneOverhead is the fixed cost of a clone: swapping the data and restarting the server. The
	// other two constants require a clone to be clearly faster than the replay, because a clone
	// puts load on the donor. Cloning is chosen only if replay time > cloneMinSpeedup * clone time
	// + cloneMinSaving.
	cloneOverhead   = 10 * time.Second
	cloneMinSpeedup = 2
	cloneMinSaving  = 30 * time.Second
)

// choice holds the inputs for choosing between replay and clone.
type choice struct {
	log, replay int64 // the bytes of log to replay, and the replay speed in bytes per second
	data, rate  int64 // the bytes of data to clone, and the clone speed in bytes per second
}

// times estimates how long replaying the log and cloning would each take. The estimate for the
// clone includes a margin, because a clone starts below its maximum rate.
func (c choice) times() (byLog, byCopy time.Duration) {
	span := func(n, rate int64) time.Duration {
		return time.Duration(float64(n) / float64(max(1, rate)) * float64(time.Second))
	}
	return span(c.log, c.replay), span(c.data+c.data/2, c.rate) + cloneOverhead
}

func (c choice) cloneIsFaster() bool {
	byLog, byCopy := c.times()
	return byLog > cloneMinSpeedup*byCopy+cloneMinSaving
}

func (c choice) String() string {
	byLog, byCopy := c.times()
	return fmt.Sprintf("applying %v of log takes about %v, cloning %v about %v",
		mebibytes(c.log), byLog.Round(time.Second), mebibytes(c.data), byCopy.Round(time.Second))
}

// mebibytes rounds up to whole MiB.
func mebibytes(bytes int64) config.Size { return config.Size((bytes + 1<<20 - 1) >> 20 << 20) }

// replayProgress tracks the replay of the log into a new data directory. It is safe for concurrent
// use.
type replayProgress struct {
	mu        sync.Mutex
	data      int       // data generation; see State.Data
	since     time.Time // time of the first measurement; zero if there is none
	from      int64     // byte offset in the log that was applied at the first measurement, from an arbitrary origin
	done      int64     // bytes applied since the first measurement
	left      int64     // bytes left to apply; increases when the log grows
	seen      time.Time // time of the latest measurement
	evaluated time.Time // when cloning was last considered
	why       string
}

// note records the progress of replaying the log. The parameter data is the value of State.Data,
// and left is the number of bytes that remain to be applied. The parameter passed is a running
// count of applied bytes; only its increase between calls matters. The result is true if it is time
// to check again whether cloning would be faster.
func (f *replayProgress) note(data int, left, passed int64, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() || f.data != data {
		f.data = data
		f.from = passed
		f.since = now
		f.evaluated = time.Time{}
		f.why = ""
	}
	f.left = left
	f.done = max(0, passed-f.from)
	f.seen = now
	if now.Sub(f.evaluated) < reevaluateInterval {
		return false
	}
	f.evaluated = now
	return true
}

// rate returns the replay rate in bytes per second, or 0 if it is not yet known. The caller holds
// mu.
func (f *replayProgress) rate() int64 {
	took := f.seen.Sub(f.since)
	if took < rateKnownAfter {
		return 0
	}
	return int64(float64(f.done) / took.Seconds())
}

// choose compares the replay with a clone from the offered donor, and reports whether the clone is
// faster.
func (f *replayProgress) choose(o offer, assumedRate int64) (choice, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := choice{log: f.left, replay: assumedRate, data: o.Bytes, rate: o.Rate}
	if r := f.rate(); r > 0 {
		c.replay = r
	}
	f.why = c.String()
	return c, c.cloneIsFaster()
}

func (f *replayProgress) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.since = time.Time{}
}

// status returns the rebuild progress to display. If a clone is in progress, c describes it, and
// status returns a copy of c with the reason why cloning was chosen. If c is nil, status returns
// the progress of the log replay.
func (f *replayProgress) status(c *api.RebuildProgress) *api.RebuildProgress {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() {
		return c
	}
	if c != nil {
		s := *c
		s.Reason = f.why
		return &s
	}
	s := &api.RebuildProgress{Phase: copyExecuting, Bytes: f.done, Total: f.done + f.left, Rate: f.rate(), Reason: f.why}
	if s.Rate > 0 {
		s.Remaining = api.Seconds(float64(f.left) / float64(s.Rate) * float64(time.Second))
	}
	return s
}

// watchReplay monitors the replay of the log into a new data directory, until ctx ends.
func (s *Rebuilder) watchReplay(ctx context.Context) {
	for range retry.Every(ctx, replayCheckInterval) {
		n, known := s.o.Node.State()
		switch {
		case !known || !n.Unverified || n.CaughtUp:
			s.replay.reset()
		case n.FromLog && n.Intact && n.Runs && n.Executed != nil:
			s.measureReplay(ctx, n)
		}
	}
}

// measureReplay asks the leader how much of the log remains, and periodically checks whether a
// clone would be faster.
func (s *Rebuilder) measureReplay(ctx context.Context, n State) {
	ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
	defer cancel()
	leader := s.o.Group.Leader().Leader
	if leader == 0 || leader == s.o.Self {
		return
	}
	var d distanceAnswer
	if err := callDistance.Call(ctx, s.o.Peers, leader, distanceRequest{n.Executed.String()}, &d); err != nil || !d.LogComplete {
		s.o.Logger.Debug("the size of the log is unknown", telemetry.KeyError, err)
		return
	}
	_, passed, err := s.o.Journal.Distance(n.Executed)
	if err != nil {
		s.o.Logger.Debug("the applied position is unknown", telemetry.KeyError, err)
		return
	}
	if !s.replay.note(n.Data, d.Bytes, int64(passed), time.Now()) {
		return
	}
	offers, _ := callOffer.AskOthers(ctx, s.o.Peers, peers.Nothing{})
	o, err := chooseDonor(offers, s.o.Version(), nil)
	if err != nil {
		return // no donor, so the replay continues
	}
	c, shorter := s.replay.choose(o, s.o.ReplayRate)
	s.o.Logger.Info("choosing between log and clone", telemetry.KeyReason, c.String(), telemetry.KeyState, map[bool]string{true: "copy", false: "log"}[shorter])
	if shorter {
		s.o.Node.PreferCopy(n.Data, "cloning is faster than applying the log: "+c.String())
	}
}
