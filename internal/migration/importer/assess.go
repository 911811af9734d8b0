package importer

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// assessment turns facts about the source server and the cluster into findings. Its methods, in the
// files assess*.go, are free of I/O, clocks and goroutines; the queries belong to checker.
type assessment struct {
	source *Source // only what OpenSource has read is used, and never the connections
	facts  Facts
	// variables are the cluster's global variables, or nil if they are unknown.
	variables map[string]string
	report    *Report
	objects   []Object // the objects that the filter selects
	// member is true if the source server is a member of a PhxSQL cluster. In that case, the binary
	// log is served by the member's agent, not by mysqld.
	member  bool
	service hosting.Service
	// requiresTLS is true if the source server refuses clients without TLS.
	requiresTLS bool
}

// These clauses of findings apply only to an import with a cut-over.
const (
	cutoverPrivileges = "; for 'phxsql import finish' also SUPER, or SYSTEM_VARIABLES_ADMIN and CONNECTION_ADMIN"
	cutoverProof      = ", so only 'phxsql import finish' proves them equal"
)

var withoutCutover = strings.NewReplacer("the cut-over", "the copy", cutoverPrivileges, "", cutoverProof, "")

// worded adapts a text that mentions the cut-over to the kind of import: with --copy-only, the
// migration ends with the copy. The text must not contain names or values from a server.
func (a *assessment) worded(text string) string {
	if a.facts.CopyOnly {
		return withoutCutover.Replace(text)
	}
	return text
}

// diskSpace compares the size of the data, which must be in the report, with the members' free space.
func (a *assessment) diskSpace() {
	r := a.report
	// Each member needs space for the recent part of the replicated log, in addition to the data.
	if need := r.Bytes + min(r.Bytes, 8<<30) + 1<<30; a.facts.Free > 0 && need > a.facts.Free {
		r.add(Finding{
			Name: "disk", Severity: Blocker, What: fmt.Sprintf("the data occupies %s; with the log, a member needs about %s, but one has only %s free",
				display.Size(r.Bytes), display.Size(need), display.Size(a.facts.Free)),
			Do: "enlarge the disks of the members, or --exclude tables",
		})
	}
}

// privilegesHint omits the privileges that no hosted service grants.
func (a *assessment) privilegesHint() string {
	if a.service != hosting.None {
		return withoutCutover.Replace(grantPrivilegesHint)
	}
	return a.worded(grantPrivilegesHint)
}

// missingPrivileges reports what the import's account lacks, given its global privileges.
func (a *assessment) missingPrivileges(have map[string]bool) {
	want := []string{"SELECT", "PROCESS", "SHOW VIEW", "TRIGGER", "EVENT"}
	if !a.facts.CopyOnly {
		want = append(want, "REPLICATION SLAVE", "REPLICATION CLIENT")
	}
	var lacks []string
	for _, p := range want {
		if !have[p] && !have["ALL PRIVILEGES"] {
			lacks = append(lacks, p)
		}
	}
	if !have["RELOAD"] && !have["LOCK TABLES"] && !have["ALL PRIVILEGES"] {
		lacks = append(lacks, "LOCK TABLES")
	}
	if len(lacks) > 0 {
		a.report.add(Finding{Name: "privileges", Severity: Blocker, What: "the account lacks " + strings.Join(lacks, ", "), Do: a.privilegesHint()})
	}
	a.snapshotPause(have)
	a.readOnlyPrivileges(have)
}

// snapshotPause reports that the import cannot pause all writers for a snapshot.
func (a *assessment) snapshotPause(have map[string]bool) {
	if a.service == hosting.RDS || a.service == hosting.Aurora {
		a.report.add(Finding{
			Name: "snapshot_wait", Severity: Note,
			What: string(a.service) + " refuses the global read lock, so a snapshot of a busy server briefly locks its tables, with one connection for each",
			Do:   "no action is needed; if the import keeps retrying, run it when there are fewer writes, or stop them for a second",
		})
	} else if pauses := have["ALL PRIVILEGES"] || (have["LOCK TABLES"] && (have["RELOAD"] || have["FLUSH_TABLES"])); !pauses {
		a.report.add(Finding{
			Name: "snapshot_wait", Severity: Note, What: "without RELOAD and LOCK TABLES, a snapshot can start only during a gap in the writes",
			Do: "no action is needed; if the import keeps retrying, grant both ON *.*, or stop writes for a second",
		})
	}
}

// readOnlyPrivileges reports that the operator must stop the writes for the cut-over.
func (a *assessment) readOnlyPrivileges(have map[string]bool) {
	if a.facts.CopyOnly || have["ALL PRIVILEGES"] || have["SUPER"] || (have["SYSTEM_VARIABLES_ADMIN"] && have["CONNECTION_ADMIN"]) {
		return
	}
	const wait = "cut over with 'phxsql import finish --wait', and only when it asks for that, "
	do := wait + a.service.SetReadOnly()
	if a.service == hosting.None {
		do = "GRANT SUPER (5.7), or SYSTEM_VARIABLES_ADMIN and CONNECTION_ADMIN (8.0), ON *.* to it; on a hosted service, " +
			wait + "set the read_only parameter"
	}
	a.report.add(Finding{Name: "read_only", Severity: Note, What: "the account cannot make the source server read-only for 'phxsql import finish'", Do: do})
}

// accountFinding reports accounts that will behave differently in the cluster.
func (a *assessment) accountFinding(f acl.Finding) {
	if a.facts.CopyOnly && f.Name == problem.PasswordNeeded {
		f.Do = "after the copy, run phxsql account reset NAME --password-stdin; or, for mysql_native_password, use a cluster with MySQL 8.4"
	} else if a.facts.CopyOnly && f.NeedsReplication {
		f.Do = "after the copy, " + f.After
	}
	a.report.add(Finding{Name: f.Name, Severity: Warning, What: a.worded(f.What), Do: a.worded(f.Do)}.withObjects(f.Accounts))
}

// primaryGrants blocks an import from another PhxSQL cluster (the primary cluster) if
// partial_revokes is ON there but OFF in the target cluster. GRANT and REVOKE statements are
// replicated between clusters, and their effect depends on that variable.
func (a *assessment) primaryGrants(source []acl.Account) {
	if a.member && !a.facts.CopyOnly && len(source) > 0 && !source[0].Patterns && a.variables["partial_revokes"] != "ON" {
		a.report.add(Finding{
			Name: problem.GrantsNotConverted, Severity: Blocker, What: "the primary cluster runs with partial_revokes, and this cluster does not",
			Do: "upgrade all members of the primary cluster, and see 'phxsql status' there",
		})
	}
}

// scheduledEvents reports which of the source's scheduled events will run in the cluster.
func (a *assessment) scheduledEvents(events []catalog.EventStatus) {
	var enabled, replicated []string
	for _, e := range events {
		name := e.Schema + "." + e.Name
		switch {
		case !a.source.selects(e.Schema, ""), e.Status == "DISABLED":
		case e.Status == "ENABLED":
			enabled = append(enabled, name)
		case !a.member:
			replicated = append(replicated, name)
		}
	}
	const enable = "to run them in the cluster: ALTER EVENT ... ENABLE"
	f := Finding{Name: AcceptEvents, Severity: Note, What: "enabled events: they run on the source until the cut-over, and then in the cluster",
		Do: "no action is needed"}
	switch running := a.source.on("event_scheduler"); {
	case !running && a.facts.CopyOnly:
		f = Finding{
			Name: problem.SchedulerOff, Severity: Warning,
			What: "the source's event scheduler is off, so its events are disabled in the cluster", Do: enable,
		}
	case !running:
		f = Finding{
			Name: problem.SchedulerOff, Severity: Warning, ChangesSetting: true,
			What: "the source's event scheduler is off; if it is at the cut-over, these events do not run in the cluster either",
			Do:   "to start the scheduler after the cut-over: phxsql config set " + config.RunEventsKey + " true",
		}
	case a.facts.CopyOnly:
		f.Severity, f.What = Warning, "enabled events: the source goes on running them, so they stay disabled in the cluster unless you accept this finding"
		f.Do = "stop them on the source, then run ALTER EVENT ... ENABLE in the cluster; with --accept " + AcceptEvents + " they run on both servers"
	}
	if len(enabled) > 0 {
		a.report.add(f.withObjects(enabled))
	}
	if len(replicated) > 0 {
		a.report.add(Finding{Name: "replica_events", Severity: Warning, What: "events that are disabled because the source is a replica; they stay disabled",
			Do: enable}.withObjects(replicated))
	}
}
