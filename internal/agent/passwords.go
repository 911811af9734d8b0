package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/paxos"
)

// The password cache (see authcache.Cache) is the same on all members: each sends new records to
// the others, and polls them periodically. It is stored in a file encrypted with the cluster's
// secret, so that clients can also log in after a restart of all members.

// callPasswords exchanges cached passwords: passwordsMessage -> passwordsMessage.
const callPasswords = "client_passwords"

const (
	passwordsFile       = "passwords"
	passwordsLabel      = "client passwords file"
	passwordsInterval   = time.Minute
	passwordsRetryDelay = 2 * time.Second // after startup, and when no peer has responded
	passwordsTimeout    = 5 * time.Second
)

type passwordsMessage struct {
	Digest  string             `json:"digest"` // of all the sender's records
	Records []authcache.Record `json:"records,omitempty"`
}

func (d *frontend) openPasswords() {
	if !d.cfg.Proxy.KeepPasswords {
		_ = os.Remove(filepath.Join(d.cfg.Node.DataDir, passwordsFile))
		return
	}
	d.passwords = authcache.New()
	records, err := d.loadPasswords()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("password cache not read", telemetry.KeyError, err, telemetry.KeyHint, "clients without TLS may have to log in with TLS once")
	}
	d.passwords.Merge(records)
	peers.Handle(d.peers, callPasswords, d.onPasswords)
}

func (d *frontend) onPasswords(_ context.Context, _ paxos.NodeID, m passwordsMessage) (passwordsMessage, error) {
	d.passwords.Merge(m.Records)
	records, _ := d.passwords.Records()
	mine := passwordsMessage{Digest: digestOf(records)}
	if mine.Digest != m.Digest {
		mine.Records = records
	}
	return mine, nil
}

func digestOf(records []authcache.Record) string {
	h := sha256.New()
	for _, r := range records {
		fmt.Fprintf(h, "%q %x\n", r.User, r.Verifier)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// sharePasswords synchronizes the password cache with the other members and the file, until ctx is
// canceled.
func (d *frontend) sharePasswords(ctx context.Context) {
	if d.passwords == nil {
		return
	}
	stored := ""
	for {
		records, changed := d.passwords.Records()
		m := passwordsMessage{Digest: digestOf(records)}
		if m.Digest != stored {
			if err := d.storePasswords(records); err != nil {
				d.log.Warn("password cache not stored", telemetry.KeyError, err)
			}
			stored, m.Records = m.Digest, records
		}
		pause := passwordsInterval
		if !d.exchangePasswords(ctx, m) {
			pause = passwordsRetryDelay
		}
		t := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			t.Stop()
			return
		case <-changed:
			t.Stop()
		case <-d.reseal:
			t.Stop()
			stored = ""
		case <-t.C:
		}
	}
}

// exchangePasswords reports whether at least one peer has responded, or there are no peers.
func (d *frontend) exchangePasswords(ctx context.Context, m passwordsMessage) bool {
	ctx, cancel := context.WithTimeout(ctx, passwordsTimeout)
	defer cancel()
	answers, failed := peers.AskOthers[passwordsMessage](ctx, d.peers, callPasswords, m)
	for _, x := range answers {
		d.passwords.Merge(x.Records)
	}
	return len(answers) > 0 || len(failed) == 0
}

func (d *frontend) storePasswords(records []authcache.Record) error {
	text, err := json.Marshal(records)
	if err != nil {
		return fmt.Errorf("encode passwords: %w", err)
	}
	sealed, err := d.secret.Seal(passwordsLabel, text)
	if err != nil {
		return err
	}
	path := filepath.Join(d.cfg.Node.DataDir, passwordsFile)
	if err := os.WriteFile(path+".new", sealed, 0o600); err != nil {
		return fmt.Errorf("write passwords: %w", err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		return fmt.Errorf("write passwords: %w", err)
	}
	return nil
}

func (d *frontend) loadPasswords() ([]authcache.Record, error) {
	sealed, err := os.ReadFile(filepath.Join(d.cfg.Node.DataDir, passwordsFile))
	if err != nil {
		return nil, fmt.Errorf("read passwords: %w", err)
	}
	text, err := d.secret.Open(passwordsLabel, sealed)
	if err != nil {
		return nil, err
	}
	var records []authcache.Record
	if err := json.Unmarshal(text, &records); err != nil {
		return nil, fmt.Errorf("read passwords: %w", err)
	}
	return records, nil
}
