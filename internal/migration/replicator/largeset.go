package replicator

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A cluster's GTID set gains a UUID with each crash of a master, so the set can exceed the size
// limit for one change of the replicated settings. Such a set is split into parts. Each part is
// stored in its own setting, by a separate change. State.GTIDs or Ended.GTIDs then holds a
// reference instead of the set: the common prefix of the names of these settings. An earlier
// release cannot parse the reference as a GTID set, and reports an error.

// setParts is the name prefix of the settings that hold the parts of a large GTID set. The rest of
// each name is HASH.N, where HASH identifies the set and N numbers its parts from 0.
const setParts journal.Prefix[string] = "follow.gtids."

// maxSetText limits the length in bytes of a GTID set, or of a part of it, in one setting.
const maxSetText = 24 << 10

// storeSet returns the text that stands for a GTID set in a setting; see loadSet. For a small set,
// the text is the set itself. A large set is stored in parts, and the text is a reference to them.
// storeSet also removes the parts of other sets that no setting refers to. A concurrent call can
// thus remove the new parts before the caller has stored the reference. The settings change that
// stores the reference must therefore call checkStored.
func storeSet(ctx context.Context, change journal.ChangeFunc, set string) (string, error) {
	if len(set) <= maxSetText {
		return set, nil
	}
	ref := referenceTo(set)
	for n := 0; n*maxSetText < len(set); n++ {
		if _, err := change(ctx, func(now *journal.Settings) (entry.Change, error) {
			c, err := partKey(ref, n).Change(systemAuthor, set[n*maxSetText:min((n+1)*maxSetText, len(set))])
			used := []string{ref, stateKey.Get(now).GTIDs, endedKey.Get(now).GTIDs}
			for name := range now.Values {
				if setParts.Matches(name) && !slices.Contains(used, name[:strings.LastIndexByte(name, '.')]) {
					c.Unset = append(c.Unset, name)
				}
			}
			return c, err
		}); err != nil {
			return "", fmt.Errorf("store a GTID set of %d bytes: %w", len(set), err)
		}
	}
	return ref, nil
}

// loadSet returns the GTID set that a result of storeSet stands for. If a part is missing, it
// returns the reference, which is not a valid GTID set.
func loadSet(s *journal.Settings, stored string) string {
	if !setParts.Matches(stored) {
		return stored
	}
	var set strings.Builder
	for n := 0; partKey(stored, n).IsSet(s); n++ {
		set.WriteString(partKey(stored, n).Get(s))
	}
	if referenceTo(set.String()) != stored {
		return stored
	}
	return set.String()
}

// checkStored returns an error if a concurrent call of storeSet has removed a part of a set.
func checkStored(s *journal.Settings, stored string) error {
	if setParts.Matches(loadSet(s, stored)) {
		return errStateChanged
	}
	return nil
}

func referenceTo(set string) string {
	sum := sha256.Sum256([]byte(set))
	return fmt.Sprintf("%s%x", setParts, sum[:8])
}

func partKey(ref string, n int) journal.Key[string] {
	return journal.Key[string](ref + "." + strconv.Itoa(n))
}

// lastCutover returns the record of the latest cut-over. If its GTID set is stored in parts, the
// result holds the reassembled set.
func lastCutover(s *journal.Settings) (Ended, bool) {
	e, ok := endedKey.Lookup(s)
	e.GTIDs = loadSet(s, e.GTIDs)
	return e, ok
}
