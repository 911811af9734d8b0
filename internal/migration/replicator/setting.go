package replicator

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// The replicated settings of this package.
const (
	stateKey    journal.Key[State]           = "follow"
	markKey     journal.Key[Mark]            = journal.MarkKey
	endedKey    journal.Key[Ended]           = "follow.ended"
	pausedKey   journal.Key[api.FollowPause] = "follow.paused"
	decisionKey journal.Key[decision]        = "follow.decision"
	refusalKey  journal.Key[refusal]         = "follow.refusal"
)

// passwordLabel is the label with which the source account's password is encrypted. The label keeps
// the ciphertext from being used for another purpose.
const passwordLabel = "follow"

// Descriptions returns the functions that format this package's settings for display in the
// settings history. The keys are the names of the settings.
func Descriptions() map[string]func(value string) string {
	return map[string]func(string) string{string(stateKey): describeState, string(formerKey): describeFormer,
		string(finalReportKey): describeState}
}

// systemAuthor is the author of settings changes that no operator requested.
const systemAuthor = "phxsql"

// addPause records in a change of the replicated settings that the import is paused. If the change
// would be too large, it truncates the text of the statement that caused the pause.
func addPause(c *entry.Change, p api.FollowPause) error {
	for {
		if err := pausedKey.Set(c, p); err != nil {
			return err
		}
		if encoded, err := json.Marshal(c); err != nil || len(encoded) < entry.MaxChange-1024 || p.Statement == "" {
			return err
		}
		p.Statement, p.Truncated = rowdata.Value(strings.ToValidUTF8(string(p.Statement[:len(p.Statement)*3/4]), "")), true
	}
}

// store changes the replicated settings, but only while an import is active; otherwise it fails.
// The function build fills in the change.
func store(ctx context.Context, change journal.ChangeFunc, build func(*entry.Change) error) error {
	_, err := change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if !stateKey.IsSet(now) {
			return entry.Change{}, errStateChanged
		}
		c := entry.Change{By: systemAuthor}
		err := build(&c)
		return c, err
	})
	return err
}

// update modifies the state of the import with the function edit. It does nothing if no import is
// active, or if edit returns false.
func (n *node) update(ctx context.Context, edit func(*State) bool) error {
	_, err := n.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		st, ok := ReadState(now)
		if !ok || !edit(&st) {
			return entry.Change{}, nil
		}
		return stateKey.Change(systemAuthor, st)
	})
	return err
}

// endImport returns a change that removes the settings of the current import.
func endImport(by string, now *journal.Settings) entry.Change {
	c := entry.Change{By: by}
	stateKey.Unset(&c, now)
	markKey.Unset(&c, now)
	pausedKey.Unset(&c, now)
	decisionKey.Unset(&c, now)
	refusalKey.Unset(&c, now)
	return c
}
