package state

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ReplayFailure says why an open transaction was not continued on the next master. It is a metric
// label.
type ReplayFailure string

func (f ReplayFailure) Error() string { return "the transaction was not replayed: " + string(f) }

// The reasons; see explanations.
const (
	ReplayOff         ReplayFailure = "off"
	ReplayStatement   ReplayFailure = "statement"
	ReplayError       ReplayFailure = "error"
	ReplayLimit       ReplayFailure = "limit"
	ReplayDiffers     ReplayFailure = "differs"
	ReplayLate        ReplayFailure = "late"
	ReplayRepeated    ReplayFailure = "repeated"
	ReplayInterrupted ReplayFailure = "interrupted"
	ReplaySessionLost ReplayFailure = "session_lost"
	ReplayChanged     ReplayFailure = "changed"
	ReplayBlocked     ReplayFailure = "blocked"
	ReplaySnapshot    ReplayFailure = "snapshot"
)

// ReplayFailures lists all reasons.
var ReplayFailures = [...]ReplayFailure{
	ReplayOff, ReplayStatement, ReplayError, ReplayLimit, ReplayDiffers, ReplayLate, ReplayRepeated, ReplayInterrupted, ReplaySessionLost,
	ReplayChanged, ReplayBlocked, ReplaySnapshot,
}

var explanations = map[ReplayFailure]string{
	ReplayOff:         "replay is turned off",
	ReplayStatement:   "a statement is not safe to run again",
	ReplayError:       "a statement had failed with an error that might not recur",
	ReplayLimit:       "it is too large or too slow for a replay",
	ReplayDiffers:     "a statement got another response on the new master",
	ReplayLate:        "it has missed the recovery phase, so other sessions may have run since",
	ReplayRepeated:    "it had already been repeated after an earlier change of master",
	ReplayInterrupted: "it was killed, or its running statement must not be repeated",
	ReplaySessionLost: "its session cannot move to the new master, and is closed",
	ReplayChanged:     "others have changed a table that it depends on",
	ReplayBlocked:     "its replay waited for a lock of another transaction",
	ReplaySnapshot:    "a read could have seen commits that are not in its snapshot",
}

// Loss says why a transaction has not continued.
type Loss struct {
	Why ReplayFailure
	// Statement is the beginning of the statement that is the reason, or empty if no single one is.
	// It has no literals, because operators and the logs of applications see it.
	Statement string
}

func (l Loss) String() string {
	text := fmt.Sprintf("(%s): %s", string(l.Why), explanations[l.Why])
	if l.Statement != "" {
		text += ": " + l.Statement
	}
	return text
}

// Explain returns an error with the loss added, if it is the error for a lost transaction.
func (l Loss) Explain(e *wire.Error) wire.Error {
	explained := *e
	if l.Why != "" && (e == &RolledBack || e == &errLostLock) {
		explained.Message += "; reason " + l.String()
	}
	return explained
}

// Loss returns the loss of the recorded transaction, with the statement at which its recording or
// its replay has failed.
func (t *Transcript) Loss(why ReplayFailure) Loss {
	switch s := t.suspect; {
	case why == t.failure:
		return Loss{why, t.culprit}
	case s == nil || why == ReplayLate:
		return Loss{Why: why}
	case s.prepared != nil:
		return Loss{why, summarize(s.prepared.text, t.mode)}
	}
	payload := t.bytes(t.suspect.payload)
	at, ok := protocol.ArgumentOffset(payload, t.caps)
	if !ok || payload[0] != wire.ComQuery {
		return Loss{Why: why}
	}
	return Loss{why, summarize(string(payload[at:]), t.mode)}
}

// Loss returns the loss of a transaction because of this command.
func (c *Command) Loss(why ReplayFailure) Loss { return Loss{why, c.summary()} }

func (c *Command) summary() string { return summarize(c.Text, c.Mode) }

// blame returns an error after it has noted the step as the cause.
func (r *Replay) blame(p *plannedStep, err error) error {
	if err != nil {
		r.transcript.suspect = &p.step
	}
	return err
}

const (
	// maxSummary keeps an error message within the 512 bytes that drivers accept.
	maxSummary = 200
	// maxSummarized is the length of the part of a text that is read.
	maxSummarized = 2 << 10
)

// summarize returns the beginning of a text's fingerprints. It has only ASCII characters, which
// are valid in the character set of each client.
func summarize(text string, mode sqltext.Mode) string {
	var statements []string
	for s := range fingerprint.Each(text[:min(len(text), maxSummarized)], mode) {
		statements = append(statements, string(s.Exact))
	}
	return display.Clip(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, strings.Join(statements, "; ")), maxSummary)
}
