package deploy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// CodePrefix begins the code that confirms the changes of an outdated deployment file.
const CodePrefix = "revert_"

// review compares the complete plan with the history, and finds the changes that need a confirmation.
func (p *plan) review() {
	p.history = p.mergeHistories()
	p.assignments = p.listAssignments()
	p.reviewClusterID()
	if p.cluster == nil {
		return
	}
	for _, a := range p.assignments {
		if reason := p.doubtAbout(a); reason != "" {
			p.doubts = append(p.doubts, fmt.Sprintf("%v (%s)", a, reason))
		}
	}
}

func (p *plan) reviewClusterID() {
	const another = "it describes the cluster %s, but %s"
	switch o := p.o; {
	case o.File == "", o.Uninstall && (p.cluster == nil || o.fileCluster == ""):
	case o.restores():
		if o.Save == "" {
			p.note("note: the restored cluster has a new ID; --save %s records it", o.File)
		}
	case o.fileCluster == "":
		if !p.history.Complete && o.Save == "" {
			p.note("note: %s has no cluster ID, so its modification time counts as its age; check the changes above, and add --save %[1]s once", o.File)
		}
	case p.cluster == nil:
		p.doubts = append(p.doubts, fmt.Sprintf(another, o.fileCluster, "no listed host is a member, so the plan creates an empty cluster"))
	case o.fileCluster != p.cluster.Cluster:
		p.doubts = append(p.doubts, fmt.Sprintf(another, o.fileCluster, "the hosts belong to "+p.cluster.Cluster))
	}
}

// doubtAbout returns the reason why an assignment may undo a later change, or "". The history has every
// value of a file that was saved or applied since its beginning, so any other value of such a file is an edit.
func (p *plan) doubtAbout(a assignment) string {
	switch item := p.history.Items[a.item]; {
	case !a.changes, a.isGiven, item.Pending == a.transition():
		return ""
	case slices.Contains(item.Values, a.to):
		return earlierState
	case p.predatesHistory() && !hasUndescribedChange(item, a.from):
		return a.signOfAge
	case item.Described != a.from:
		return changedLater
	}
	return ""
}

// hasUndescribedChange reports whether the history shows that an item got its current value by other means than a file.
func hasUndescribedChange(item host.Item, current string) bool {
	if item.Described == "" {
		return current != "" && len(item.Values) > 1
	}
	return item.Described != current
}

// code identifies the plan's changes at this revision of the history, so that a script cannot confirm others.
func (p *plan) code() string {
	text := fmt.Sprintln(p.history.Revision, p.doubts)
	for _, a := range p.assignments {
		if a.changes && !a.isGiven {
			text += fmt.Sprintln(a.item, a.transition())
		}
	}
	return CodePrefix + digest(text)[:6]
}

// confirm returns an error unless the plan is beyond doubt, or the operator gives its code.
func (r *run) confirm() error {
	p := r.plan
	if len(p.doubts) == 0 {
		return nil
	}
	r.printf("%s may be outdated:\n  %s", r.File, strings.Join(p.doubts, "\n  "))
	code := p.code()
	switch {
	case slices.Contains(r.Accepted, code):
		return nil
	case r.DryRun:
		r.printf("To apply it anyway, add --accept %s", code)
		return nil
	case r.Ask != nil:
		answer, err := r.Ask("To apply it anyway, type " + code + ": ")
		if err == nil && strings.TrimSpace(answer) == code {
			return nil
		}
	}
	return hint.Add(errors.New("no host was changed, because "+r.File+" may undo later changes"),
		"correct the file, or write a new one with 'phxsql deploy HOST... --save NEW_FILE'; to apply it anyway, add --accept "+code)
}
