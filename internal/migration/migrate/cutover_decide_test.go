package migrate

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func TestFinishWithoutReplicationNeedsCutoverOfLatestImport(t *testing.T) {
	at := time.Unix(1000, 0)
	ended := api.FollowStatus{Ended: &api.FollowResult{At: at}}
	later := &importer.Record{Address: "old:3306", PriorCutover: at.UTC()}
	for name, c := range map[string]struct {
		status  api.FollowStatus
		record  *importer.Record
		refusal string // the end of the error, or empty
	}{
		"replicating":        {status: api.FollowStatus{State: api.FollowRunning}},
		"never imported":     {refusal: "has not taken over from one"},
		"repeated":           {status: ended},
		"interrupted finish": {status: ended, record: &importer.Record{}},
		"incomplete import":  {status: ended, record: later, refusal: "old:3306 since the last import began"},
	} {
		err := judgeFinish(c.status, c.record, false)
		if (err == nil) != (c.refusal == "") || (err != nil && !strings.HasSuffix(err.Error(), c.refusal)) {
			t.Errorf("%s: %v", name, err)
		}
		if err := judgeFinish(c.status, c.record, true); err != nil {
			t.Errorf("%s, forced: %v", name, err)
		}
	}
}

// An abort must not drop the data of an import that has had its cut-over.
func TestCutoverIsAttributedToItsImport(t *testing.T) {
	first, second := time.Unix(1000, 0), time.Unix(2000, 0)
	for name, c := range map[string]struct {
		prior  time.Time
		latest *api.FollowResult
		want   bool
	}{
		"first import, copying":   {},
		"first import, complete":  {latest: &api.FollowResult{At: first}, want: true},
		"second import, copying":  {prior: first, latest: &api.FollowResult{At: first}},
		"second import, complete": {prior: first, latest: &api.FollowResult{At: second}, want: true},
	} {
		if got := hadCutover(&importer.Record{PriorCutover: c.prior}, c.latest); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestFinishIsRepeatedOnlyWhileComparisonProgresses(t *testing.T) {
	comparing := api.Refused(api.NotCompared, "comparing", "")
	for _, c := range []struct {
		err     error
		stalled time.Duration
		want    bool
	}{
		{nil, 0, false},
		{comparing, compareStallTimeout, true},
		{comparing, compareStallTimeout + 1, false},
		{api.Refused("rows_differ", "rows differ", ""), 0, false},
		{context.Canceled, 0, false},
	} {
		if got := repeatsFinish(c.err, c.stalled); got != c.want {
			t.Errorf("%v after %v: %t", c.err, c.stalled, got)
		}
	}
}

func TestAbortFailsIfSourceMayStayReadOnly(t *testing.T) {
	if err := abortError(api.FollowStatus{}); err != nil {
		t.Error(err)
	}
	err := abortError(api.FollowStatus{Problem: &api.Problem{Reason: "reason", Hint: "remedy"}})
	if err == nil || err.Error() != "the import is aborted, but reason" || hint.Of(err) != "remedy" {
		t.Errorf("%v (%s)", err, hint.Of(err))
	}
}
