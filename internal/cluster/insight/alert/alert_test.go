package alert

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/receiver"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func newSecret(letter string) *identity.Secret {
	s, _ := identity.NewSecret([]byte(strings.Repeat(letter, 40)))
	return s
}

// newURLs returns URLs with settings of their own.
func newURLs(transport http.RoundTripper) *URLs {
	var mu sync.Mutex
	now := &journal.Settings{}
	u := &URLs{Secret: newSecret("a"), Transport: transport}
	u.Settings = func() (*journal.Settings, <-chan struct{}) {
		mu.Lock()
		defer mu.Unlock()
		return now, nil
	}
	u.Change = func(_ context.Context, compute func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
		mu.Lock()
		defer mu.Unlock()
		c, err := compute(now)
		if err == nil {
			now = now.After(now.At+1, c)
		}
		return now, err
	}
	return u
}

func (u *URLs) set(req api.AlertRequest) error {
	_, err := u.Change(context.Background(), func(now *journal.Settings) (entry.Change, error) { return u.request(now, req) })
	return err
}

// world is two members and their receivers, in simulated time. Its lock is free only while time passes.
type world struct {
	sync.Mutex
	t        *testing.T
	urls     *URLs
	dirs     [3]string
	nodes    [3]*Notifier
	stops    [3]func()
	boots    [3]int
	leader   paxos.NodeID
	problems []api.Problem
	hangs    string              // the path that does not respond
	hungAt   time.Time           // the start of the last call of that path
	got      map[string][]string // by path, the names of each message's problems
}

func simulate(t *testing.T, story func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, leader: 1, dirs: [3]string{1: t.TempDir(), 2: t.TempDir()}, got: map[string][]string{}}
		w.urls = newURLs(w)
		for _, to := range []target{heartbeat, webhook(""), webhook("second")} {
			if err := w.urls.set(api.AlertRequest{Kind: to.kind, Name: to.name, URL: "http://127.0.0.1/" + to.suffix() + "?private"}); err != nil {
				t.Fatal(err)
			}
		}
		w.Lock()
		defer w.Unlock()
		w.start(1)
		w.start(2)
		w.expect(map[string][]string{"heartbeat": {"", ""}, "webhook": {""}, "webhook.second": {""}})
		story(t, w)
	})
}

func (w *world) start(id paxos.NodeID) {
	ctx, stop := context.WithCancel(w.t.Context())
	w.stops[id] = stop
	w.boots[id]++
	w.nodes[id] = NewNotifier(Options{
		Dir: w.dirs[id], URLs: w.urls, Peer: w.peer, AnnounceNow: func() {}, Logger: slog.New(slog.DiscardHandler),
		Status: func(context.Context) (api.Status, error) { return w.status(id), nil }, Events: func() []events.Event { return nil },
		Replayed: func() bool { return true }, HandsOver: func() bool { return false }, BackupsOn: func() bool { return false },
	})
	go w.nodes[id].Run(ctx)
}

func (w *world) peer(id paxos.NodeID) peers.Announcement {
	w.Lock()
	defer w.Unlock()
	return peers.Announcement{Alerts: w.nodes[id].Announced()}
}

func (w *world) status(self paxos.NodeID) api.Status {
	w.Lock()
	defer w.Unlock()
	st := api.Status{Cluster: "C", Self: self, Time: time.Now(), Problems: w.problems}
	for id := paxos.NodeID(1); id <= 2; id++ {
		st.Members = append(st.Members, api.MemberStatus{
			ID: id, Name: fmt.Sprint("db", id), Boot: fmt.Sprint(id, w.boots[id]), Alive: true, State: api.StateFollower,
			Master: id == 1, Epoch: 1, Lease: api.Lease{Holder: w.leader}, Log: api.Log{Chosen: 100},
		})
	}
	return st
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	path := r.URL.Path[1:]
	w.Lock()
	if w.hangs == path {
		if gap := time.Since(w.hungAt); gap < 30*time.Second {
			w.t.Errorf("a call can overtake the unanswered one that began %v ago", gap)
		}
		w.hungAt = time.Now()
		w.Unlock()
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	defer w.Unlock()
	var names string
	if r.Method == http.MethodPost {
		var m struct{ Problems []api.AlertProblem }
		body, _ := io.ReadAll(r.Body)
		if json.Unmarshal(body, &m) != nil || bytes.Contains(body, []byte("private")) {
			w.t.Errorf("received %s", body)
		}
		for _, p := range m.Problems {
			names += p.Name
		}
	}
	w.got[path] = append(w.got[path], names)
	return httptest.NewRecorder().Result(), nil
}

// expect lets two minutes pass, and checks the calls in that time.
func (w *world) expect(want map[string][]string) {
	w.t.Helper()
	w.Unlock()
	<-time.After(2 * time.Minute)
	synctest.Wait()
	w.Lock()
	if !reflect.DeepEqual(w.got, want) {
		w.t.Errorf("received %q, want %q", w.got, want)
	}
	clear(w.got)
}

func TestRecordsSurviveAChangeOfSenderAndARestartOfAllMembers(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.problems = []api.Problem{{Name: "no_eligible_member", Reason: "private"}}
		w.expect(map[string][]string{"webhook": {"no_eligible_member"}, "webhook.second": {"no_eligible_member"}})
		w.leader = 2
		w.expect(map[string][]string{})
		file, err := os.ReadFile(filepath.Join(w.dirs[2], fileName))
		if err != nil || strings.Contains(string(file)+string(w.nodes[2].Announced()), "private") {
			t.Errorf("%s, %v", file, err)
		}
		w.stops[1]()
		w.stops[2]()
		w.problems = nil
		w.start(1)
		w.start(2)
		w.expect(map[string][]string{"heartbeat": {"", ""}, "webhook": {""}, "webhook.second": {""}})
	})
}

func TestFailingDiskPreventsNoAlert(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		if err := os.RemoveAll(w.dirs[1]); err != nil {
			t.Fatal(err)
		}
		w.problems = []api.Problem{{Name: "data_disk_fails"}}
		w.expect(map[string][]string{"webhook": {"data_disk_fails"}, "webhook.second": {"data_disk_fails"}})
	})
}

func TestHangingWebhookIsRetriedAndDelaysNoOther(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.hangs, w.problems = "webhook", []api.Problem{{Name: "cut_off"}}
		w.expect(map[string][]string{"webhook.second": {"cut_off"}})
		w.problems = nil
		w.expect(map[string][]string{"heartbeat": {"", ""}, "webhook.second": {""}})
		during := w.nodes[1].Notices()
		w.hangs = ""
		w.expect(map[string][]string{"heartbeat": {"", ""}, "webhook": {""}})
		if after := w.nodes[1].Notices(); len(during) != 1 || len(after) != 0 {
			t.Errorf("the notices are %v, and then %v", during, after)
		}
	})
}

func TestWebhookSurvivesQuickRotationOfTheSecret(t *testing.T) {
	u := newURLs(nil)
	want := receiver.Options{Format: "dingtalk", Language: "zh-CN", Secret: "private"}
	err := u.set(api.AlertRequest{Kind: api.AlertWebhook, URL: "http://127.0.0.1/private", Format: want.Format, Language: want.Language, Secret: want.Secret})
	if err != nil {
		t.Fatal(err)
	}
	u.maintain(t.Context())
	u.Secret.Replace(newSecret("b"), nil)
	u.maintain(t.Context())
	now, _ := u.Settings()
	restarted := URLs{Secret: u.Secret}
	url, o, err := restarted.open(now, webhook(""))
	if id := webhook("").options(now).ID; url != "http://127.0.0.1/private" || o != want || id != 1 || bytes.Contains(now.Encode(), []byte("private")) {
		t.Errorf("%q, %+v, ID %d, %v", url, o, id, err)
	}
}

func TestRequestsThatCannotWorkAreRefused(t *testing.T) {
	u := newURLs(nil)
	const url = "http://127.0.0.1/"
	for i := range maxWebhooks {
		if err := u.set(api.AlertRequest{Kind: api.AlertWebhook, Name: fmt.Sprint(i), URL: url}); err != nil {
			t.Fatal(err)
		}
	}
	for want, req := range map[string]api.AlertRequest{
		"can have 8": {URL: url}, "format": {Name: "1", URL: url, Format: "fax"}, "no webhook has": {Name: "typo"}, "<nil>": {Name: "1", URL: url},
	} {
		req.Kind = api.AlertWebhook
		if err := u.set(req); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v", req, err)
		}
	}
}

func TestClusterIsNamedByItsMembersUnlessItHasAName(t *testing.T) {
	u := newURLs(nil)
	st := api.Status{Members: []api.MemberStatus{{ID: 1, Name: "db1", PeerAddr: "a.test:1"}, {ID: 2, Name: "node2", PeerAddr: "b.test:1"}}}
	for _, step := range [][2]string{{"", "db1, b.test"}, {"orders", "orders"}, {"", "orders"}} {
		err := u.set(api.AlertRequest{Kind: api.AlertWebhook, URL: "http://127.0.0.1/", ClusterName: step[0]})
		if now, _ := u.Settings(); err != nil || clusterName(now, st) != step[1] {
			t.Errorf("%q, %v; want %q", clusterName(now, st), err, step[1])
		}
	}
}
