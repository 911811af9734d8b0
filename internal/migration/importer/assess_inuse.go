package importer

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
)

// liveData reports how the import would affect the databases that are in use in the cluster.
func (a *assessment) liveData(live *Residents) {
	if !a.facts.CopyOnly {
		a.report.addFor(live.Databases, Finding{
			Name: ClusterInUse, Severity: Blocker, Do: InUseHint,
			What: "the cluster has databases of its own, whose clients it would send to the source server while it replicates",
		})
		return
	}
	a.besideLiveData(live)
	a.liveReferences(live)
}

// otherObjects reports the objects of a cluster in which no table is in use.
func (a *assessment) otherObjects(names []string) {
	if a.source.Beside != nil {
		return
	}
	advice := "they hold no rows; do not use them before the cut-over, because the read-write ports lead to the source server"
	if a.facts.CopyOnly {
		advice = "no action is needed"
	}
	a.report.addFor(names, Finding{Name: "not_empty", Severity: Note, What: "the cluster has other objects, which are kept", Do: advice})
}

// earlierCopy reports the databases that an unfinished import has copied, and that this import does not
// select. It would drop them, although applications may have begun to use them.
func (a *assessment) earlierCopy(record *Record) {
	var unselected []string
	for id := range record.created {
		if id.Kind == catalog.Table && !a.source.Filter.Schema(id.Schema) && !slices.Contains(unselected, id.Schema) {
			unselected = append(unselected, id.Schema)
		}
	}
	slices.Sort(unselected)
	a.report.addFor(unselected, Finding{
		Name: "earlier_copy", Severity: Blocker,
		What: "databases that an unfinished import has copied, and that this import would drop because it does not select them",
		Do:   "keep them with 'phxsql import finish --accept data_loss'; or accept this if nothing uses them",
	})
}

func (a *assessment) besideLiveData(live *Residents) {
	a.report.addFor(live.Databases, Finding{
		Name: "live_data", Severity: Note,
		What: "the cluster has databases of its own, which stay in service: the copy is verified and limited in rate, and is removed if it fails",
		Do:   "stop the application that moves before the copy, because the copy fails if its data changes on the source server",
	})
	var shared []string
	for _, o := range byKind(a.objects, catalog.Schema) {
		if slices.Contains(live.Databases, o.Name) {
			shared = append(shared, o.Name)
		}
	}
	a.report.addFor(shared, Finding{
		Name: "database_in_use", Severity: Blocker, What: "selected databases that are in use in the cluster",
		Do: "select other databases with --include or --exclude; accept this only to add new tables to them",
	})
	for i, f := range a.report.Findings {
		if f.ChangesSetting {
			a.report.Findings[i].What += " (a changed setting also affects the applications that already use the cluster)"
		}
	}
}

// otherDatabases returns the cluster's databases that are in use, and that the import does not select.
func (a *assessment) otherDatabases(live *Residents) []string {
	return slices.DeleteFunc(slices.Clone(live.Databases), func(name string) bool {
		return slices.ContainsFunc(a.objects, func(o Object) bool { return o.ID == schemaID(name) })
	})
}

// liveReferences reports the objects that would read or change the cluster's own data. On the source
// server, they may have used an unrelated database of the same name.
func (a *assessment) liveReferences(live *Residents) {
	others := a.otherDatabases(live)
	var found []string
	for _, o := range a.objects {
		for _, name := range references(o) {
			if slices.Contains(others, name.Schema) {
				found = append(found, fmt.Sprintf("%v refers to %v", o, name))
			}
		}
	}
	a.report.addFor(slices.Compact(found), Finding{
		Name: "live_references", Severity: Blocker, What: "objects that would use databases that are in use in the cluster",
		Do: "accept this if these are the same databases as on the source server; otherwise change the objects first",
	})
}

// accountsBesideLiveData reports the accounts that an application may need but that are not copied, and
// those that would have access to the cluster's own data.
func (a *assessment) accountsBesideLiveData(all []acl.Account, live *Residents) {
	selection := live.accountsOf(a.objects)
	selected, shadowing, global := selection.Split(all)
	a.report.addFor(accountNames(selection.Reaching(selected, a.otherDatabases(live))), Finding{
		Name: "live_privileges", Severity: Blocker,
		What: "new accounts that could use the cluster's other databases, through their privileges or through a role that the cluster already has",
		Do:   "accept this if they may; otherwise revoke those privileges, or rename the role, on the source server",
	})
	a.report.addFor(accountNames(shadowing), Finding{
		Name: "account_conflicts", Severity: Blocker,
		What: "accounts that are not copied, because they would take over logins of the cluster's accounts with another host",
		Do:   "rename them on the source server; or accept this, and grant their privileges to an account of the cluster",
	})
	a.report.addFor(accountNames(global), Finding{
		Name: "global_accounts", Severity: Warning,
		What: "accounts that are not copied, because they have only global privileges, which would include the cluster's other databases",
		Do:   "if the application uses one, create an account for it in the cluster",
	})
}

func accountNames(accounts []acl.Name) (names []string) {
	for _, a := range accounts {
		names = append(names, a.String())
	}
	return names
}
