package replicator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// verdictOf summarizes the result of a check as "refuse NAME", or as "proceed" and the names of the
// notices.
func verdictOf(notices []api.Problem, err error) string {
	if refused, ok := errors.AsType[*api.Error](err); ok {
		return "refuse " + refused.Name
	}
	if err != nil {
		return "fail"
	}
	text := "proceed"
	for _, n := range notices {
		text += " " + n.Name
	}
	return text
}

func TestCutoverBeginsOnlyIfReplicationIsCurrent(t *testing.T) {
	type status = api.FollowStatus
	for name, c := range map[string]struct {
		status       *status
		pause        *api.FollowPause
		late         bool
		want, remedy string
	}{
		"current":       {status: &status{Connected: true}, want: "proceed"},
		"at the limits": {status: &status{Connected: true, Lag: api.Seconds(maxLag), Unapplied: maxUnapplied}, want: "proceed"},
		"lag":           {status: &status{Connected: true, Lag: api.Seconds(maxLag + time.Second)}, want: "refuse behind", remedy: "small lag"},
		"backlog":       {status: &status{Connected: true, Unapplied: maxUnapplied + 1}, want: "refuse behind"},
		"wait failed":   {status: &status{Connected: true}, late: true, want: "refuse behind"},
		"no status":     {want: "refuse not_connected", remedy: "--accept data_loss"},
		"disconnected":  {status: &status{}, late: true, want: "refuse not_connected", remedy: "--accept data_loss"},
		"known cause":   {status: &status{Problem: &api.Problem{Hint: "log in"}}, want: "refuse not_connected", remedy: "log in; if the source is lost"},
		"paused":        {status: &status{}, pause: &api.FollowPause{}, want: "refuse import_paused", remedy: "phxsql import skip"},
	} {
		err := judgeReadiness(c.status, c.pause, !c.late)
		if got := verdictOf(nil, err); got != c.want || !strings.Contains(hint.Of(err), c.remedy) {
			t.Errorf("%s: %s (%s), want %s (%s)", name, got, hint.Of(err), c.want, c.remedy)
		}
	}
}

func TestWritesCountAsStoppedOnlyWithoutExemptWriters(t *testing.T) {
	app, root := acl.Writer{Name: "app@%", Text: "app@%"}, acl.Writer{Name: "root@localhost", Text: "root@localhost", LocalRoot: true}
	for name, c := range map[string]struct {
		service  hosting.Service
		readOnly bool
		writers  []acl.Writer
		req      api.FollowFinish
		remedy   string // empty if writes count as stopped
		noticed  bool
	}{
		"writable":            {remedy: "grant the account"},
		"writable, hosted":    {service: hosting.Azure, remedy: "set the server parameter read_only to ON"},
		"read-only":           {readOnly: true},
		"local root":          {readOnly: true, writers: []acl.Writer{root}, noticed: true},
		"exempt":              {service: hosting.Aurora, readOnly: true, writers: []acl.Writer{app}, remedy: "rds_kill"},
		"another is accepted": {readOnly: true, writers: []acl.Writer{app}, req: api.FollowFinish{Accept: []string{"job@%"}}, remedy: "--accept app@%"},
		"accepted":            {readOnly: true, writers: []acl.Writer{app}, req: api.FollowFinish{Accept: []string{"app@%"}}, noticed: true},
		"all are accepted":    {readOnly: true, writers: []acl.Writer{app}, req: api.FollowFinish{Accept: []string{"read_only_exempt"}}, noticed: true},
		"forced":              {readOnly: true, writers: []acl.Writer{app}, req: api.FollowFinish{Force: true}, noticed: true},
	} {
		f := fencing{hadReadOnly: c.readOnly}
		err := f.judgeStopped(c.service, c.writers, c.req)
		stopped := c.remedy == ""
		if f.readOnly != stopped || (err == nil) != stopped || !strings.Contains(hint.Of(err), c.remedy) || (f.notices != nil) != c.noticed {
			t.Errorf("%s: %+v, %v (%s)", name, f, err, hint.Of(err))
		}
	}
}

func TestFailedCutoverSaysIfOperatorMustRestoreWrites(t *testing.T) {
	for _, byOperator := range []bool{true, false} {
		var st State
		st.beginCutover(api.FollowFinish{}, fencing{readOnly: byOperator, hadReadOnly: byOperator}, nil, time.Now())
		st.failCutover(hint.Add(errors.New("rows differ"), "import again"))
		if got := hint.Of(st.refusal()); !strings.HasPrefix(got, "import again") || strings.Contains(got, stillReadOnly) != byOperator {
			t.Errorf("stopped by the operator: %t, the hint is %q", byOperator, got)
		}
	}
}

func TestOnlyForceReplacesCutoverInProgress(t *testing.T) {
	for _, c := range []struct{ finishing, forced, force, repeated bool }{
		{},
		{force: true},
		{finishing: true, repeated: true},
		{finishing: true, force: true},
		{finishing: true, forced: true, repeated: true},
		{finishing: true, forced: true, force: true, repeated: true},
	} {
		st := State{Finishing: c.finishing, Force: c.forced}
		if st.isRepeated(api.FollowFinish{Force: c.force}) != c.repeated {
			t.Errorf("not true: %+v", c)
		}
	}
}

// The test plays every sequence of six steps against a model of the source's super_read_only. After
// a failure or an abort, the source must be released exactly if a cut-over has made it read-only.
func TestSourceIsReleasedOnlyIfCutoverMadeItReadOnly(t *testing.T) {
	var play func(st State, original, readOnly bool, steps []string)
	play = func(st State, original, readOnly bool, steps []string) {
		if !st.Finishing && (st.Release != (readOnly && !original) || st.Force || (st.abortProblem() != nil) != st.Release) {
			t.Fatalf("read-only at first: %t; after %v: %+v", original, steps, st)
		}
		if len(steps) == 6 {
			return
		}
		for _, step := range []string{"finish", "force", "fail", "release", "abort"} {
			next, now := st, readOnly
			req := api.FollowFinish{Force: step == "force"}
			switch {
			case (step == "finish" || step == "force") && !st.Aborting && !st.isRepeated(req):
				next.beginCutover(req, fencing{readOnly: readOnly, hadReadOnly: readOnly, hadPersisted: readOnly}, nil, time.Time{})
				now = true
				if next.Release || next.Force != req.Force || next.Refused != "" || next.HadReadOnly != original || next.HadPersisted != original {
					t.Fatalf("read-only at first: %t; after %v and %s: %+v", original, steps, step, next)
				}
			case step == "fail" && st.Finishing:
				next.failCutover(errNotApplied)
			case step == "release" && st.Release:
				next.Release, now = false, false
			case step == "abort":
				next.beginAbort(time.Time{})
			default:
				continue
			}
			play(next, original, now, append(slices.Clip(steps), step))
		}
	}
	play(State{}, false, false, nil)
	play(State{}, true, true, nil)
}

// The command repeats a request only if the refusal is named api.NotCompared.
func TestOperatorLearnsWhyCutoverFailed(t *testing.T) {
	for want, why := range map[string]error{
		"refuse not_taken_over":     hint.Add(errors.New("reason"), "remedy"),
		"refuse " + api.NotCompared: errRecopying,
	} {
		st := State{Finishing: true}
		st.failCutover(why)
		if err := st.refusal(); verdictOf(nil, err) != want || err.Error() != why.Error() || hint.Of(err) != hint.Of(why) {
			t.Errorf("%v: %s: %v (%s)", why, verdictOf(nil, err), err, hint.Of(err))
		}
	}
}

func TestCutoverSurvivesOnlyTransientErrors(t *testing.T) {
	broken := errors.New("connection reset")
	for _, c := range []struct {
		err     error
		elapsed time.Duration
		want    bool
	}{
		{errStateChanged, time.Hour, true},
		{&pauseError{}, time.Hour, true},
		{broken, cutoverTimeout - 1, true},
		{broken, cutoverTimeout, false},
		{&mysql.MySQLError{Number: wire.CodePrivilegeNeeded}, 0, false},
		{errRecopying, 0, false},
		{context.DeadlineExceeded, 0, false},
		{errLogReset, 0, false},
		{errNotChosen, 0, false},
	} {
		if got := isResumable(fmt.Errorf("step: %w", c.err), c.elapsed); got != c.want {
			t.Errorf("%v after %v: resumable is %t", c.err, c.elapsed, got)
		}
	}
}

func TestOnlyForcedCutoverProceedsWithoutSource(t *testing.T) {
	for name, c := range map[string]struct {
		st               State
		elapsed          time.Duration
		proceed, refused bool
	}{
		"short partition":         {st: State{Finishing: true}, elapsed: cutoverTimeout},
		"long partition":          {st: State{Finishing: true}, elapsed: cutoverTimeout + 1, refused: true},
		"read-only source":        {st: State{Finishing: true, ReadOnly: true}},
		"no cut-over":             {elapsed: time.Hour},
		"forced, lost before":     {st: State{Finishing: true, Force: true, ReadOnly: true}, proceed: true},
		"forced, short partition": {st: State{Finishing: true, Force: true}, elapsed: cutoverTimeout - 1},
		"forced, long partition":  {st: State{Finishing: true, Force: true}, elapsed: cutoverTimeout, proceed: true},
	} {
		proceed, err := judgeUnreachable(c.st, c.elapsed, errors.New("no route"))
		if proceed != c.proceed || (err != nil) != c.refused || strings.Contains(hint.Of(err), "--accept data_loss") != c.refused {
			t.Errorf("%s: proceed %t, %v (%s)", name, proceed, err, hint.Of(err))
		}
	}
}

func TestForcedCutoverWarnsOfUnknownLoss(t *testing.T) {
	answered := time.Date(2025, 1, 2, 11, 4, 5, 0, time.FixedZone("", 8*3600))
	for _, c := range []struct {
		gtids        string
		answered     time.Time
		want, reason string
	}{
		{"", answered, "proceed source_writable", "not made read-only"},
		{"a:1", answered, "proceed source_writable loss_unknown", "after 2025-01-02 03:04:05 UTC"},
		{"a:1", time.Time{}, "proceed source_writable loss_unknown", "after it last answered"},
	} {
		notices := forcedNotices(State{GTIDs: c.gtids}, c.answered)
		if verdictOf(notices, nil) != c.want || !strings.Contains(fmt.Sprint(notices), c.reason) {
			t.Errorf("%+v: %v", c, notices)
		}
	}
}

func TestForcedCutoverNamesOnlyLostTransactionsOfSource(t *testing.T) {
	const source, own = "aaaaaaaa-0000-0000-0000-000000000001", "bbbbbbbb-0000-0000-0000-000000000002"
	uuid, err := gtid.ParseUUID(source)
	if err != nil {
		t.Fatal(err)
	}
	again := aliasOf(gtid.Source{UUID: uuid}).UUID.String()
	for name, c := range map[string]struct{ known, voided, want string }{
		"nothing lost":   {source + ":1-5", "", ""},
		"not received":   {source + ":1-8", "", source + ":6-8"},
		"own statements": {source + ":1-5," + own + ":1-2", "", ""},
		"voided":         {source + ":1-6," + again + ":6", source + ":6", source + ":6"},
	} {
		if got := missingFrom(set(t, source+":1-5"), set(t, c.known), set(t, c.voided), own).String(); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
