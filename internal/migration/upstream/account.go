package upstream

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// account is the one that the cluster has at the followed server. Its password stands in the log, sealed
// with the cluster's secret.
type account struct {
	o *Options
	// from counts the addresses that were given up: the next one is tried first.
	from atomic.Uint32
}

// login opens the password.
func (a *account) login(st State) (login, error) {
	password, err := a.o.Secret.Open(Key, st.Password)
	if err != nil {
		return login{}, hint.Add(fmt.Errorf("read the password for the followed server: %w", err), "the cluster has another secret now: end this with 'phxsql import abort', and begin again")
	}
	all := st.Addrs()
	n := int(a.from.Load()) % len(all)
	return login{slices.Concat(all[n:], all[:n]), st.User, string(password), st.CA}, nil
}

// reseal seals the password anew when the cluster changes its secret: in the end the old one is gone.
func (a *account) reseal(ctx context.Context, st State) {
	if !a.o.Secret.Outdated(Key, st.Password) {
		return
	}
	password, err := a.o.Secret.Open(Key, st.Password)
	if err != nil {
		return // login tells of it
	}
	sealed, err := a.o.Secret.Seal(Key, password)
	if err == nil {
		_, err = a.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
			is, ok := Followed(now)
			if !ok || !bytes.Equal(is.Password, st.Password) {
				return entry.Change{}, nil
			}
			is.Password = sealed
			text, err := is.encode()
			return entry.Change{By: "phxsql", Set: map[string]string{Key: text}}, err
		})
	}
	if err != nil {
		a.o.Logger.Debug("password for the followed server not sealed anew", telemetry.KeyError, err)
	}
}

// writable reports that the server is reached, and takes writes.
func (a *account) writable(ctx context.Context, st State) bool {
	is, err := a.about(ctx, st)
	return err == nil && !(is.readOnly && is.superRO)
}

// about asks the followed server about itself.
func (a *account) about(ctx context.Context, st State) (about, error) {
	who, err := a.login(st)
	if err != nil {
		return about{}, err
	}
	src, err := openSource(who)
	if err != nil {
		return about{}, err
	}
	defer src.close()
	return src.about(ctx)
}
