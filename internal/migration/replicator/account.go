package replicator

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

// sourceAccount is the account with which the cluster logs in to the source server. Its password is
// stored in the log, encrypted with the cluster secret.
type sourceAccount struct {
	o *Options
	// addrOffset is the index in State.Addrs of the address to try first. It is incremented after
	// each failed attempt to replicate, so that each retry begins with the next address.
	addrOffset atomic.Uint32
}

// login decrypts the password and returns the connection parameters.
func (a *sourceAccount) login(st State) (login, error) {
	password, err := a.o.Secret.Open(passwordLabel, st.Password)
	if err != nil {
		return login{}, hint.Add(fmt.Errorf("decrypt the password of the source account: %w", err),
			"the cluster secret has changed: run 'phxsql import abort', then the same 'phxsql import' again")
	}
	creds := st.login(string(password))
	n := int(a.addrOffset.Load()) % len(creds.Addrs)
	creds.Addrs = slices.Concat(creds.Addrs[n:], creds.Addrs[:n])
	return creds, nil
}

// reseal re-encrypts the source account's password after a rotation of the cluster secret. This is
// needed because the old secret is eventually removed.
func (a *sourceAccount) reseal(ctx context.Context, st State) {
	if !a.o.Secret.Outdated(passwordLabel, st.Password) {
		return
	}
	password, err := a.o.Secret.Open(passwordLabel, st.Password)
	if err != nil {
		return // the login method reports this error
	}
	sealed, err := a.o.Secret.Seal(passwordLabel, password)
	if err == nil {
		_, err = a.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
			is, ok := ReadState(now)
			if !ok || !bytes.Equal(is.Password, st.Password) {
				return entry.Change{}, nil
			}
			is.Password = sealed
			return stateKey.Change(systemAuthor, is)
		})
	}
	if err != nil {
		a.o.Logger.Debug("password of the source account not re-encrypted", telemetry.KeyError, err)
	}
}

// withSource calls f with a new connection to the source.
func (a *sourceAccount) withSource(st State, f func(*source) error) error {
	creds, err := a.login(st)
	if err != nil {
		return err
	}
	src, err := openSource(creds)
	if err != nil {
		return err
	}
	defer src.close()
	return f(src)
}

// ping returns an error if the source does not respond.
func (a *sourceAccount) ping(ctx context.Context, st State) error {
	return a.withSource(st, func(src *source) error { _, err := src.info(ctx); return err })
}
