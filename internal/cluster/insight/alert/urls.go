package alert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/receiver"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// URLKey holds the encrypted URLs: "heartbeat", "webhook" and "webhook.NAME". It also matches all other settings of
// this package. Copies of a cluster must not inherit them, because their heartbeats would hide a failure of the
// original.
const URLKey journal.Prefix[[]byte] = "alert."

const (
	optionsKey     journal.Prefix[options] = "alert.options."
	clusterNameKey journal.Key[string]     = "alert.cluster_name"
)

const (
	sealLabel   = "alert url"
	maxWebhooks = 8
)

var errOtherSecret = errors.New("the URL was encrypted with another cluster secret")

// target identifies a URL by its kind and, for a further webhook, its name.
type target struct{ kind, name string }

var heartbeat = target{kind: api.AlertHeartbeat}

func webhook(name string) target { return target{api.AlertWebhook, name} }

func (t target) String() string { return api.AlertLabel(t.kind, t.name) }

func (t target) suffix() string { return strings.TrimSuffix(t.kind+"."+t.name, ".") }

func (t target) key() journal.Key[[]byte] { return URLKey.Key(t.suffix()) }

// options accompany a URL. They are a setting of their own.
type options struct {
	// ID is the log position at which an operator has set the URL, if it has been encrypted again since.
	ID       paxos.Instance `json:"id,omitempty"`
	Format   string         `json:"format,omitempty"`
	Language string         `json:"language,omitempty"`
	Secret   []byte         `json:"secret,omitempty"` // encrypted
}

// options returns the options of a URL, with its ID. They do not apply to a URL that was set without them.
func (t target) options(now *journal.Settings) (o options) {
	if key := optionsKey.Key(t.suffix()); key.ChangedAt(now) == t.key().ChangedAt(now) {
		o = key.Get(now)
	}
	o.ID = cmp.Or(o.ID, t.key().ChangedAt(now))
	return o
}

// targets returns the URLs that are set, sorted by kind and name.
func targets(now *journal.Settings) (list []target) {
	for key := range now.Values {
		suffix, ours := strings.CutPrefix(key, string(URLKey))
		if kind, name, _ := strings.Cut(suffix, "."); ours && (kind == api.AlertHeartbeat || kind == api.AlertWebhook) {
			list = append(list, target{kind, name})
		}
	}
	slices.SortFunc(list, func(a, b target) int { return cmp.Compare(a.suffix(), b.suffix()) })
	return list
}

// clusterName returns the name that an operator has given, or else the members' names. A member without a name is
// known by its host.
func clusterName(now *journal.Settings, st api.Status) string {
	var members []string
	for _, m := range st.Members {
		name := m.DisplayName()
		if host, _, err := net.SplitHostPort(m.PeerAddr); err == nil && name == fmt.Sprint("node", m.ID) {
			name = host
		}
		members = append(members, name)
	}
	return cmp.Or(clusterNameKey.Get(now), strings.Join(slices.Compact(members), ", "))
}

// URLs stores and calls the URLs. Only package receiver sees them once they are set.
type URLs struct {
	Settings  journal.WatchFunc
	Change    journal.ChangeFunc
	Secret    *identity.Secret
	Transport http.RoundTripper

	mu sync.Mutex
	// opened holds the decrypted values, until maintain finds them replaced: a rotation can discard the old cluster
	// secret before maintain has used it.
	opened map[string]string
}

// request returns the change that an operator has requested.
func (u *URLs) request(now *journal.Settings, req api.AlertRequest) (entry.Change, error) {
	c, t := entry.Change{By: req.By}, target{req.Kind, req.Name}
	webhooks := slices.DeleteFunc(targets(now), func(other target) bool { return other == heartbeat })
	switch isSet := t.key().IsSet(now); {
	case req.URL == "" && !isSet && req.Name != "":
		return c, api.BadRequest("bad_request", "no webhook has this name", "'phxsql alert list' shows the names")
	case req.URL == "":
		t.key().Unset(&c, now)
		optionsKey.Key(t.suffix()).Unset(&c, now)
		return c, nil
	case !isSet && t != heartbeat && len(webhooks) >= maxWebhooks:
		return c, api.BadRequest("bad_request", fmt.Sprintf("a cluster can have %d webhooks", maxWebhooks), "remove one first")
	}
	o := receiver.Options{Format: req.Format, Language: req.Language, Secret: req.Secret}
	if _, err := receiver.Parse(req.URL, o); err != nil && t != heartbeat {
		return c, api.BadRequest("bad_request", err.Error(), "nothing was changed")
	}
	if req.ClusterName != "" {
		c.Assign(string(clusterNameKey), req.ClusterName)
	}
	err := u.assign(&c, t, req.URL, o, 0)
	return c, err
}

// assign adds a URL and its options to a change.
func (u *URLs) assign(c *entry.Change, t target, url string, o receiver.Options, id paxos.Instance) error {
	sealed, err := u.Secret.Seal(sealLabel, []byte(url))
	if err != nil {
		return err
	}
	stored := options{ID: id, Format: o.Format, Language: o.Language}
	if o.Secret != "" {
		if stored.Secret, err = u.Secret.Seal(sealLabel, []byte(o.Secret)); err != nil {
			return err
		}
	}
	return errors.Join(t.key().Set(c, sealed), optionsKey.Key(t.suffix()).Set(c, stored))
}

// open decrypts a URL and its options.
func (u *URLs) open(now *journal.Settings, t target) (url string, o receiver.Options, err error) {
	stored := t.options(now)
	o = receiver.Options{Format: stored.Format, Language: stored.Language}
	if url, err = u.decrypt(t.key().Get(now)); err == nil && stored.Secret != nil {
		o.Secret, err = u.decrypt(stored.Secret)
	}
	return url, o, err
}

func (u *URLs) decrypt(sealed []byte) (string, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if text, ok := u.opened[string(sealed)]; ok {
		return text, nil
	}
	text, err := u.Secret.Open(sealLabel, sealed)
	if err != nil {
		return "", errOtherSecret
	}
	if u.opened == nil {
		u.opened = map[string]string{}
	}
	u.opened[string(sealed)] = string(text)
	return string(text), nil
}

func (u *URLs) receiver(now *journal.Settings, t target) (*receiver.Receiver, error) {
	url, o, err := u.open(now, t)
	if err != nil {
		return nil, err
	}
	return receiver.Parse(url, o)
}

// call sends a notification to a webhook, or gets the heartbeat URL. Its error has no part of the URL.
func (u *URLs) call(ctx context.Context, now *journal.Settings, t target, n receiver.Notification) error {
	if t == heartbeat {
		url, _, err := u.open(now, t)
		if err != nil {
			return err
		}
		return receiver.Heartbeat(ctx, u.Transport, url)
	}
	r, err := u.receiver(now, t)
	if err != nil {
		return err
	}
	return r.Send(ctx, u.Transport, n)
}

// maintain encrypts the URLs again after the cluster secret has changed. That succeeds only on the leader. If it never
// does, call reports the consequence.
func (u *URLs) maintain(ctx context.Context) {
	now, _ := u.Settings()
	var inUse []string
	for _, t := range targets(now) {
		inUse = append(inUse, string(t.key().Get(now)), string(t.options(now).Secret))
		if _, _, err := u.open(now, t); err == nil && u.Secret.Outdated(sealLabel, t.key().Get(now)) {
			_, _ = u.Change(ctx, func(now *journal.Settings) (entry.Change, error) { return u.encryptAgain(now, t) })
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.opened, func(sealed, _ string) bool { return !slices.Contains(inUse, sealed) })
}

func (u *URLs) encryptAgain(now *journal.Settings, t target) (entry.Change, error) {
	c := entry.Change{By: t.key().Stored(now).By}
	url, o, err := u.open(now, t)
	if err == nil {
		err = u.assign(&c, t, url, o, t.options(now).ID)
	}
	return c, err
}
