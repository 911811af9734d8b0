package accountadmin

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// grantsRetryDelay is how long the master waits before it retries a failed conversion of the
	// grants that earlier releases created. The delay is long because a client's lock can make the
	// statements fail indefinitely.
	grantsRetryDelay = 10 * time.Second
	// conversionTimeout limits one attempt to convert the grants that earlier releases created.
	// Clients' account statements are blocked during an attempt. After a timeout, the next attempt
	// resumes the work.
	conversionTimeout = time.Minute
	// maxObstacles limits how many obstacles the status lists. An obstacle is a grant or an object
	// that prevents the conversion of grants.
	maxObstacles = 5
)

// converter converts the grants of a cluster that an earlier PhxSQL release created with
// partial_revokes=ON. On the master, it turns partial_revokes off, and changes the grants so that
// each account keeps its access; see account.Clients.Convert.
type converter struct {
	done    bool           // true once this node has seen the conversion complete since it became the master
	through paxos.Instance // log position of the last attempt
	pause   time.Time
}

// step makes one attempt to convert the grants, if an attempt is due. If the previous attempt left
// the conversion unfinished, a new attempt is due once the log position (through) has changed. If
// the previous attempt returned an error, a new attempt is due after grantsRetryDelay.
func (c *converter) step(ctx context.Context, a *Keeper, through paxos.Instance) {
	if !a.o.Master() {
		*c = converter{}
		return
	}
	if c.done || through == c.through || time.Now().Before(c.pause) {
		return
	}
	done, err := a.convert(ctx)
	if err != nil {
		c.pause = time.Now().Add(grantsRetryDelay)
		a.o.Logger.Warn("grants not converted yet", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
		return
	}
	*c = converter{done: done, through: through}
}

func (a *Keeper) convert(ctx context.Context) (done bool, err error) {
	a.converting.Lock()
	defer a.converting.Unlock()
	ctx, cancel := context.WithTimeout(ctx, conversionTimeout)
	defer cancel()
	result, err := a.o.Clients.Convert(ctx)
	if err == nil {
		a.obstacles.Store(&result.Obstacles)
	}
	return result.Done, err
}

// CreateFirst creates the first client account of a new cluster, on the master. It turns
// partial_revokes off beforehand, so that clients never see partial_revokes=ON.
func (a *Keeper) CreateFirst(ctx context.Context, name, password string) error {
	if err := a.convertWhenUnlocked(ctx); err != nil {
		return err
	}
	a.converting.Lock()
	defer a.converting.Unlock()
	return a.o.Clients.Create(ctx, name, password)
}

// convertWhenUnlocked repeats the conversion for up to conversionTimeout while its lock waits time out. A new
// encrypted cluster encrypts the tablespace mysql at the same time, which locks the grant tables.
func (a *Keeper) convertWhenUnlocked(ctx context.Context) error {
	deadline := time.Now().Add(conversionTimeout)
	for {
		_, err := a.convert(ctx)
		if !sqladmin.IsLockTimeout(err) || time.Now().After(deadline) {
			return err
		}
	}
}

// Problems reports the grants and database objects that prevent the master from turning
// partial_revokes off, in a cluster that an earlier PhxSQL release created.
func (a *Keeper) Problems() []api.Problem {
	found := a.obstacles.Load()
	if found == nil || len(*found) == 0 {
		return nil
	}
	list := strings.Join((*found)[:min(len(*found), maxObstacles)], "; ")
	if more := len(*found) - maxObstacles; more > 0 {
		list += fmt.Sprintf("; and %d more", more)
	}
	return []api.Problem{{
		Name:   problem.GrantsNotConverted,
		Reason: "grants on patterns do not work as in MySQL, because partial_revokes cannot be turned off: " + list,
	}}
}
