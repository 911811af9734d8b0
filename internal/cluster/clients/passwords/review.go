package passwords

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
	"github.com/phxsql/phxsql/paxos"
)

// callHashes asks the leader for Options.Hashes.
var callHashes = peers.Declare[hashesRequest, hashesMessage]("client_password_hashes")

type hashesRequest struct {
	Users []string `json:"users,omitempty"`
}

type hashesMessage struct {
	Hashes authcache.Hashes `json:"hashes"`
}

// reviewPause limits the rate of reviews.
const reviewPause = 250 * time.Millisecond

// Observe must be called for each statement in the log. It does not block.
func (p *Shared) Observe(s journal.Statement) {
	if h := syntax.HeadingOf(s.Text, s.Mode); p.cache == nil || (h.Defines != ddl.Account && h.Object != "password") {
		return
	}
	if users, all := possibleUsers(s.Query); all {
		p.cache.RecheckAll()
	} else {
		p.cache.Recheck(users...)
	}
}

// possibleUsers returns the user names in an account statement. It sets all if the statement has no
// name for an account, or names an anonymous one, to which any user name can log in.
func possibleUsers(q queryevent.Query) (users []string, all bool) {
	s := ddl.ParseAccounts(q.Text, q.Mode)
	for _, account := range slices.Concat(s.Accounts, s.NewNames) {
		users = append(users, q.ToUTF8(account.User))
	}
	return users, s.Unknown || slices.Contains(users, "")
}

// runReviews compares the cache with the accounts after each change of either, until ctx is canceled.
func (p *Shared) runReviews(ctx context.Context) {
	sweeps := time.NewTicker(passwordsInterval)
	defer sweeps.Stop()
	for ctx.Err() == nil {
		changed := p.cache.Changed()
		more, err := p.review(ctx)
		if err != nil {
			p.o.Logger.Debug("password cache not reviewed", telemetry.KeyError, err)
			_ = retry.Sleep(ctx, passwordsRetryDelay) // the loop checks the context
			continue
		}
		_ = retry.Sleep(ctx, reviewPause)
		if more {
			continue
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-p.cache.Unverified():
		case <-sweeps.C:
			now, _ := p.o.Peers.Now()
			p.cache.Sweep(now)
		}
	}
}

func (p *Shared) review(ctx context.Context) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, passwordsTimeout)
	defer cancel()
	p.o.BeforeRemoval()
	now, _ := p.o.Peers.Now()
	return p.cache.Review(now, func(users []string) (authcache.Hashes, error) {
		var m hashesMessage
		err := callHashes.CallLeader(ctx, p.o.Peers, hashesRequest{users}, &m)
		return m.Hashes, err
	})
}

func (p *Shared) onHashes(ctx context.Context, _ paxos.NodeID, req hashesRequest) (hashesMessage, error) {
	ctx, cancel := context.WithTimeout(ctx, passwordsTimeout)
	defer cancel()
	hashes, err := p.o.Hashes(ctx, req.Users)
	return hashesMessage{hashes}, err
}
