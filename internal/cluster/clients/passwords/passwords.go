// Package passwords shares the proxy's cache of client passwords among the members, and keeps it in an
// encrypted file. Clients without TLS can then log in after a failover or a restart.
package passwords

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/paxos"
)

// The password cache (see authcache.Cache) is the same on all members. Each member sends its new
// records to the other members, and also polls those members periodically, and when it misses a password.
// The cache is stored in a file encrypted with the cluster's secret, so that clients can still log in after
// all members have restarted.

// callPasswords is the peer call with which members exchange cached passwords.
var callPasswords = peers.Declare[passwordsMessage, passwordsMessage]("client_passwords")

const (
	passwordsFile       = "passwords"
	passwordsLabel      = "client passwords file"
	passwordsInterval   = time.Minute
	passwordsRetryDelay = 2 * time.Second        // the delay after startup, and after an exchange in which no peer responded
	passwordsMissDelay  = 250 * time.Millisecond // limits the rate of exchanges for a password that no member has
	passwordsTimeout    = 5 * time.Second
)

type passwordsMessage struct {
	Digest  string             `json:"digest"` // hash of all records in the sender's cache
	Records []authcache.Record `json:"records,omitempty"`
}

// Shared synchronizes the password cache with its file and with the other members.
type Shared struct {
	cache  *authcache.Cache // nil if caching is disabled
	path   string
	secret *identity.Secret
	peers  *peers.Peers
	log    *slog.Logger
	reseal notify.Wakeup // requests a rewrite of the file with a new secret
	stored string        // the digest of the records in the file; only Run uses it
}

// Open loads the cache from its file, or removes the file if caching is disabled.
func Open(cfg *config.Config, secret *identity.Secret, others *peers.Peers, log *slog.Logger) *Shared {
	p := &Shared{path: filepath.Join(cfg.Node.DataDir, passwordsFile), secret: secret, peers: others, log: log, reseal: notify.NewWakeup()}
	if !cfg.Proxy.KeepPasswords {
		_ = os.Remove(p.path)
		return p
	}
	p.cache = authcache.New()
	records, err := p.load()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("password cache not read", telemetry.KeyError, err, telemetry.KeyHint, "clients without TLS may have to log in with TLS once")
	}
	p.cache.Merge(records)
	callPasswords.Handle(others, p.onPasswords)
	return p
}

// Cache returns the cache, or nil if caching is disabled.
func (p *Shared) Cache() *authcache.Cache { return p.cache }

// Reseal has the file rewritten after the cluster's secret has changed.
func (p *Shared) Reseal() { p.reseal.Send() }

func (p *Shared) onPasswords(_ context.Context, _ paxos.NodeID, m passwordsMessage) (passwordsMessage, error) {
	p.cache.Merge(m.Records)
	records, _ := p.cache.Records()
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

// Run synchronizes the cache until ctx is canceled.
func (p *Shared) Run(ctx context.Context) {
	if p.cache == nil {
		return
	}
	sent := ""
	for {
		records, changed := p.cache.Records()
		m := passwordsMessage{Digest: digestOf(records)}
		p.storeIfChanged(records, m.Digest)
		if m.Digest != sent {
			sent, m.Records = m.Digest, records
		}
		pause := passwordsInterval
		if !p.exchange(ctx, m) {
			pause = passwordsRetryDelay
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-p.cache.Missed():
			_ = retry.Sleep(ctx, passwordsMissDelay) // the next round checks the context
		case <-p.reseal:
			p.stored = ""
		case <-time.After(pause):
		}
	}
}

// exchange sends m to the peers. It returns true if at least one peer has responded. A new member
// does not know its peers at first.
func (p *Shared) exchange(ctx context.Context, m passwordsMessage) bool {
	ctx, cancel := context.WithTimeout(ctx, passwordsTimeout)
	defer cancel()
	answers, _ := callPasswords.AskOthers(ctx, p.peers, m)
	for _, x := range answers {
		p.cache.Merge(x.Records)
	}
	return len(answers) > 0
}

// storeIfChanged writes the records to the file, unless the file already has the records with the
// given digest. After a failed write, the next call tries again.
func (p *Shared) storeIfChanged(records []authcache.Record, digest string) {
	if digest == p.stored {
		return
	}
	if err := p.store(records); err != nil {
		p.log.Warn("password cache not stored", telemetry.KeyError, err)
		return
	}
	p.stored = digest
}

func (p *Shared) store(records []authcache.Record) error {
	text, err := json.Marshal(records)
	if err != nil {
		return fmt.Errorf("encode passwords: %w", err)
	}
	sealed, err := p.secret.Seal(passwordsLabel, text)
	if err != nil {
		return err
	}
	if err := os.WriteFile(p.path+".new", sealed, 0o600); err != nil {
		return fmt.Errorf("write passwords: %w", err)
	}
	if err := os.Rename(p.path+".new", p.path); err != nil {
		return fmt.Errorf("write passwords: %w", err)
	}
	return nil
}

func (p *Shared) load() ([]authcache.Record, error) {
	sealed, err := os.ReadFile(p.path)
	if err != nil {
		return nil, fmt.Errorf("read passwords: %w", err)
	}
	text, err := p.secret.Open(passwordsLabel, sealed)
	if err != nil {
		return nil, err
	}
	var records []authcache.Record
	if err := json.Unmarshal(text, &records); err != nil {
		return nil, fmt.Errorf("read passwords: %w", err)
	}
	return records, nil
}
