package accountadmin

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The passwords of the agents' accounts are rotated through the log. The leader generates a random
// nonce and stores it as a setting. Each node derives its passwords from the nonce and its own key,
// which is not in the log. The log therefore reveals no password. Every node receives the nonce
// with the other settings, even if the node was down during the rotation or was cloned later. A
// rotation that is interrupted at any point is simply repeated.

// RotationKey is the replicated setting that holds a random nonce. Each node derives the passwords
// of its agent's MySQL accounts from that nonce.
const RotationKey journal.Key[string] = "accounts.rotation"

// callRotate is the peer call that asks the leader to rotate the passwords of the agents' MySQL accounts.
var callRotate = peers.Declare[api.RotateRequest, api.RotateResult]("accounts_rotate")

const (
	accountsEvery = 500 * time.Millisecond // how often the node checks for a pending rotation
	// oldPasswordGrace is how long the server accepts both the old and the new passwords. It is
	// long enough for any login that started with an old password to finish.
	oldPasswordGrace = 5 * time.Second
	stepTimeout      = 5 * time.Second  // timeout for one step of a rotation on a node
	rotateTimeout    = 60 * time.Second // timeout for all live members to complete a rotation
)

// Rotated returns the log position of the last rotation that this node has completed.
func (a *Keeper) Rotated() paxos.Instance { return paxos.Instance(a.done.Load()) }

// Run performs the rotations of the agent's MySQL passwords until ctx is canceled. A rotation has
// two steps: Run sets the new passwords, and discards the old passwords after oldPasswordGrace. On
// the master, Run also converts the grants that earlier releases created.
func (a *Keeper) Run(ctx context.Context) {
	var due journal.Setting
	var forget time.Time
	var grants converter
	source, sourceOf := "", paxos.Instance(0) // the next replication password, and the rotation that it belongs to
	for range retry.Every(ctx, accountsEvery) {
		grants.step(ctx, a, a.o.Journal.Through())
		s, _ := a.o.Journal.Settings()
		v := RotationKey.Stored(s)
		if !RotationKey.IsSet(s) || v.Instance == a.Rotated() {
			continue
		}
		err := error(nil)
		if v.Instance != due.Instance {
			if v.Instance != sourceOf {
				source, sourceOf = rand.Text(), v.Instance
			}
			if err = a.changeAccounts(ctx, func(ctx context.Context) error { return a.rotate(ctx, a.accountSecret(v.Value), source) }); err == nil {
				due, forget = v, time.Now().Add(oldPasswordGrace)
			}
		} else if time.Now().After(forget) {
			if err = a.changeAccounts(ctx, a.o.Agents.DiscardOldPasswords); err == nil {
				a.o.Source.DiscardOldPasswords()
				a.done.Store(uint64(v.Instance))
				a.o.Logger.Info("accounts rotated", telemetry.KeyInstance, uint64(v.Instance))
			}
		}
		switch {
		case err == nil, ctx.Err() != nil:
		case errors.Is(err, sqladmin.ErrBusy):
			a.o.Logger.Debug("accounts not rotated yet", telemetry.KeyReason, err.Error())
		default:
			a.o.Logger.Warn("accounts not rotated yet", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
		}
	}
}

// rotate sets new passwords for the agent's accounts, and for the account with which mysqld
// replicates from the agent. The old passwords remain valid for the time being.
func (a *Keeper) rotate(ctx context.Context, secret, source string) error {
	if err := a.o.Agents.Rotate(ctx, secret); err != nil {
		return err
	}
	a.o.Source.SetPassword(source)
	return a.o.Role.RenewSource(ctx, source)
}

// accountSecret derives this node's password from a rotation nonce.
func (a *Keeper) accountSecret(nonce string) string {
	key := a.o.Key.Derive(fmt.Sprintf("account of node %d, %s", a.o.Self, nonce))
	return hex.EncodeToString(key)[:account.SecretSize]
}

// changeAccounts calls f, and keeps the server from changing between master and follower meanwhile.
func (a *Keeper) changeAccounts(ctx context.Context, f func(context.Context) error) error {
	release, ok := a.o.Role.Keep()
	if !ok {
		return sqladmin.ErrBusy
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return f(ctx)
}

// RotateAccounts rotates the passwords of all members. It can be called on any member.
func (a *Keeper) RotateAccounts(ctx context.Context, req api.RotateRequest) (api.RotateResult, error) {
	var res api.RotateResult
	return res, callRotate.CallLeader(ctx, a.o.Peers, req, &res)
}

// onRotate starts a rotation, and returns when all live members have completed it, or after
// rotateTimeout. Members that are down complete the rotation when they come back.
func (a *Keeper) onRotate(ctx context.Context, _ paxos.NodeID, req api.RotateRequest) (api.RotateResult, error) {
	s, err := RotationKey.Store(ctx, a.o.Change, req.By, rand.Text())
	if err != nil {
		return api.RotateResult{}, err
	}
	at := RotationKey.ChangedAt(s)
	a.o.Logger.Info("account rotation started", telemetry.KeyInstance, uint64(at))
	ctx, cancel := context.WithTimeout(ctx, rotateTimeout)
	defer cancel()
	t := time.NewTicker(accountsEvery)
	defer t.Stop()
	for {
		res, pending := a.rotation(at)
		if !pending {
			return res, nil
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return res, nil
		case <-a.o.Stopped:
			return res, errStopped
		}
	}
}

// rotation returns the progress of the password rotation at the given log position: which members
// have completed the rotation, and which have not. The second result is true if a live member has
// not completed it.
func (a *Keeper) rotation(at paxos.Instance) (res api.RotateResult, pending bool) {
	res = api.RotateResult{At: at, Done: []paxos.NodeID{}, Waiting: []paxos.NodeID{}}
	for _, m := range a.o.Members() {
		done, up := a.Rotated(), true
		if m.ID != a.o.Self {
			said, alive := a.o.Peers.Alive(m.ID)
			done, up = said.Member.AccountsAt, alive
		}
		if done >= at {
			res.Done = append(res.Done, m.ID)
			continue
		}
		res.Waiting = append(res.Waiting, m.ID)
		pending = pending || up
	}
	slices.Sort(res.Waiting)
	return res, pending
}
