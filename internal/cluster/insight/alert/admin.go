package alert

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/receiver"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/tracker"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

var (
	callSet  = peers.Declare[api.AlertRequest, paxos.Instance]("alert_set") // sent to the leader; returns the position of the change
	callTest = peers.Declare[testRequest, string]("alert_test")             // returns why the call has failed, or ""
)

type testRequest struct {
	Kind    string         `json:"kind"`
	Name    string         `json:"name,omitempty"`
	Version paxos.Instance `json:"version"`
}

// Service adds the routes of the admin API to a Notifier.
type Service struct {
	*Notifier
	peers *peers.Peers
}

// NewService registers the peer calls.
func NewService(n *Notifier, p *peers.Peers) *Service {
	s := &Service{n, p}
	callSet.Handle(p, s.onSet)
	callTest.Handle(p, s.onTest)
	return s
}

// List serves api.ListAlerts.
func (s *Service) List(ctx context.Context) (api.AlertList, error) {
	now, _ := s.o.URLs.Settings()
	list := api.AlertList{Alerts: []api.Alert{}}
	st, err := s.o.Status(ctx)
	for _, t := range targets(now) {
		a := api.Alert{Kind: t.kind, Name: t.name, Changed: t.key().Stored(now).Time, By: t.key().Stored(now).By}
		if r, err := s.o.URLs.receiver(now, t); err == nil && t != heartbeat {
			a.Format, a.Language = r.Format(), cmp.Or(t.options(now).Language, receiver.Languages()[0])
			list.ClusterName = clusterName(now, st)
		}
		list.Alerts = append(list.Alerts, a)
	}
	return list, err
}

// Set serves api.SetAlert.
func (s *Service) Set(ctx context.Context, req api.AlertRequest) (api.AlertList, error) {
	var at paxos.Instance
	if err := callSet.CallLeader(ctx, s.peers, req, &at); err != nil {
		return api.AlertList{}, err
	}
	if err := s.awaitSettings(ctx, at); err != nil {
		return api.AlertList{}, err
	}
	return s.List(ctx)
}

func (s *Service) onSet(ctx context.Context, _ paxos.NodeID, req api.AlertRequest) (paxos.Instance, error) {
	changed, err := s.o.URLs.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		return s.o.URLs.request(now, req)
	})
	if err != nil {
		return 0, err
	}
	return changed.At, nil
}

func (s *Service) awaitSettings(ctx context.Context, at paxos.Instance) error {
	return retry.Until(ctx, watchInterval/20, func() bool {
		now, _ := s.o.URLs.Settings()
		return now.At >= at
	})
}

// Test serves api.TestAlerts. All running members call, because any of them can become the sender.
func (s *Service) Test(ctx context.Context, _ api.AlertTestRequest) (res api.AlertTest, err error) {
	st, err := s.o.Status(ctx)
	if err != nil {
		return res, err
	}
	var running []paxos.NodeID
	for _, m := range st.Members {
		if m.Alive {
			running = append(running, m.ID)
		}
	}
	now, _ := s.o.URLs.Settings()
	set := targets(now)
	calls := make([][]api.AlertCall, len(set))
	var wg sync.WaitGroup
	for i, t := range set {
		wg.Go(func() {
			for _, reply := range callTest.CallEach(ctx, s.peers, running, testRequest{t.kind, t.name, t.key().ChangedAt(now)}) {
				if reply.Err != nil {
					reply.Value = api.OneLine(reply.Err.Error())
				}
				calls[i] = append(calls[i], api.AlertCall{Kind: t.kind, Name: t.name, Member: st.NameOf(reply.Node), Failure: reply.Value})
			}
		})
	}
	wg.Wait()
	res.Calls = slices.Concat(calls...)
	if len(set) == 0 {
		return res, api.BadRequest("bad_request", "no URL is set", "run 'phxsql alert set webhook' or 'phxsql alert set heartbeat'")
	}
	return res, nil
}

func (s *Service) onTest(ctx context.Context, _ paxos.NodeID, req testRequest) (failure string, err error) {
	if err := s.awaitSettings(ctx, req.Version); err != nil {
		return "", err
	}
	st, err := s.o.Status(ctx)
	if err != nil {
		return "", err
	}
	now, _ := s.o.URLs.Settings()
	tested := target{req.Kind, req.Name}
	test := tracker.TestNotification(&st, s.published.Load().records[req.Name])
	test.Cluster = clusterName(now, st)
	if err := s.o.URLs.call(ctx, now, tested, test); err != nil {
		return err.Error(), nil //nolint:nilerr // the receiver's failure is the result of the test
	}
	if tested == heartbeat {
		s.heartbeatFailure.Store(nil)
	} else {
		s.change(func(t *tracker.Tracker) { t.Retry(req.Name) })
	}
	return "", nil
}
