package consistency

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// SetDigest is a fixed-size fingerprint of a GTID set. It stands for a set that is too large for a
// log entry.
type SetDigest struct {
	Count  uint64 `json:"count"`  // number of transactions
	SHA256 string `json:"sha256"` // hash of the set's canonical text, in hexadecimal
}

func digestOf(set *gtid.Set) SetDigest {
	return SetDigest{set.Count(), fmt.Sprintf("%x", sha256.Sum256([]byte(set.String())))}
}

// logPosition identifies the transactions that precede a round in the log.
type logPosition struct {
	set    *gtid.Set // nil if only the digest is known
	digest SetDigest
}

func (r *Round) position() (logPosition, error) {
	if r.Digest != (SetDigest{}) {
		return logPosition{digest: r.Digest}, nil
	}
	set, err := gtid.ParseSet(r.Executed)
	if err != nil {
		return logPosition{}, fmt.Errorf("read round: %w", err)
	}
	return logPosition{set: set}, nil
}

// errWrongPosition means that a server is not at the round's log position.
var errWrongPosition = errors.New("the server's GTID set differs from that of the round")

// missing returns how many transactions a server must still execute to reach the position. The
// argument is the server's GTID set. If only the digest of the position's GTID set is known,
// missing compares the numbers of transactions. It then returns errWrongPosition if the server has
// enough transactions, but its set does not match the digest.
func (p logPosition) missing(have *gtid.Set) (uint64, error) {
	switch n := have.Count(); {
	case p.set != nil:
		return p.set.Minus(have).Count(), nil
	case n < p.digest.Count:
		return p.digest.Count - n, nil
	case !p.is(have):
		return 0, errWrongPosition
	}
	return 0, nil
}

// is reports whether a GTID set has exactly the transactions before the position.
func (p logPosition) is(have *gtid.Set) bool {
	if p.set != nil {
		return have.Equal(p.set)
	}
	return digestOf(have) == p.digest
}

// check returns nil if the server is exactly at the position.
func (p logPosition) check(ctx context.Context, s Database) error {
	have, err := s.Executed(ctx)
	if err == nil && !p.is(have) {
		err = errWrongPosition
	}
	return err
}

// await waits until the server has executed all transactions before the position. It only waits: it
// does not kill client sessions that block replication.
func (p logPosition) await(ctx context.Context, s Database) error {
	for {
		have, err := s.Executed(ctx)
		if err != nil {
			return err
		}
		left, err := p.missing(have)
		if err != nil || left == 0 {
			return err
		}
		if retry.Sleep(ctx, 2*time.Millisecond) != nil {
			return fmt.Errorf("wait for %d transactions: %w", left, ctx.Err())
		}
	}
}
