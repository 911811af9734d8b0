package deploy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// healthWait is how long a run waits for the cluster to have no problems.
	healthWait   = 2 * time.Minute
	pollInterval = 500 * time.Millisecond
	// joinTokenLifetime covers the transfer of MySQL, which precedes the use of the token.
	joinTokenLifetime = time.Hour
)

// steps returns the steps of the plan in their order. New hosts precede an upgrade, which needs a
// healthy cluster.
func (r *run) steps() (steps []step) {
	p := r.plan
	add := func(needed bool, text string, run func(context.Context) error) {
		if needed {
			steps = append(steps, step{text, run})
		}
	}
	add(slices.ContainsFunc(p.nodes(), (*node).needsEngine), r.engineText(), r.getEngine)
	fresh := slices.DeleteFunc(p.programTargets(), func(m *machine) bool { return slices.Contains(p.members, m) })
	add(len(fresh) > 0, "install PhxSQL "+r.Version+" on "+namesOf(fresh), r.installer(fresh))
	add(len(r.Files) > 0, "copy the certificates and credentials", r.copyFiles)
	add(len(p.founders) > 0, "set up "+namesOf(machinesOf(p.founders)), r.setUpFounders)
	add(len(p.founders) > 0, "create the cluster", r.createCluster)
	add(r.mayLackAccount(), "create the account "+r.User+" if the cluster has no account yet", r.createCluster)
	for _, n := range p.joiners {
		add(true, p.joinText(n), func(ctx context.Context) error {
			return onAll([]*machine{n.machine}, func(*machine) error { return r.join(ctx, n) })
		})
	}
	outdated := slices.DeleteFunc(p.programTargets(), func(m *machine) bool { return !slices.Contains(p.members, m) })
	add(len(outdated) > 0, "install PhxSQL "+r.Version+" on "+namesOf(outdated), r.installer(outdated))
	add(r.Upgrade && slices.ContainsFunc(p.cluster.Members, r.isOutdated), "restart the members in turn, the master last", r.restart)
	add(r.VirtualIP != "", "set the virtual IP to "+r.VirtualIP, r.setVirtualIP)
	add(r.BackupTarget != "", "turn on backups", r.setBackups)
	add(true, "give this machine access to the cluster", r.grantAccess)
	add(true, "wait until the cluster is healthy", r.awaitHealth)
	return steps
}

func (p *plan) joinText(n *node) string {
	if n.setup.Replace != 0 {
		return fmt.Sprintf("replace member %d with a %s on %s", n.setup.Replace, n.setup.Role, n.name)
	}
	return fmt.Sprintf("add %s as a %s", n.name, n.setup.Role)
}

// contact returns the link to the member that receives the requests for the cluster.
func (r *run) contact() *machine {
	return slices.Concat(r.plan.members, machinesOf(r.plan.founders))[0]
}

func (r *run) status(ctx context.Context) (api.Status, error) {
	return host.Status.Call(ctx, r.contact().conn, host.None{}, link.Streams{})
}

func (r *run) installer(machines []*machine) func(context.Context) error {
	return func(ctx context.Context) error {
		return onAll(machines, func(m *machine) error {
			streams := r.progress(m)
			if r.Package != "" {
				file, err := os.Open(r.Package)
				if err != nil {
					return err
				}
				defer file.Close()
				streams.In = file
			}
			program := host.Program{Version: r.Version, Package: filepath.Ext(r.Package), UID: r.plan.uidFor(m)}
			_, err := host.InstallProgram.Call(ctx, m.conn, program, streams)
			return err
		})
	}
}

// copyFiles gives a member only the files that its configuration names, which renews them.
func (r *run) copyFiles(ctx context.Context) error {
	return onAll(r.machines, func(m *machine) error {
		files := maps.Clone(m.files)
		for key, value := range r.nodeValues() {
			if file, ok := copiedFiles[key]; ok && slices.Contains(r.plan.members, m) && m.Values[key] != value {
				delete(files, host.FilePath(file.name))
			}
		}
		_, err := host.InstallFiles.Call(ctx, m.conn, files, link.Streams{})
		return err
	})
}

func (r *run) setUpFounders(ctx context.Context) (err error) {
	secret := rand.Text() + rand.Text()
	if i := slices.IndexFunc(r.machines, func(m *machine) bool { return m.Secret != "" }); i >= 0 {
		if secret, err = host.ReadSecret.Call(ctx, r.machines[i].conn, host.None{}, link.Streams{}); err != nil {
			return err
		}
	}
	founders := machinesOf(r.plan.founders)
	return onAll(founders, func(m *machine) error {
		n := r.plan.founders[slices.Index(founders, m)]
		n.setup.Secret = secret
		return r.setUp(ctx, n)
	})
}

func (r *run) setUp(ctx context.Context, n *node) (err error) {
	streams := r.progress(n.machine)
	if n.setup.Tarball = n.needsEngine(); n.setup.Tarball {
		if streams.In, err = r.openEngine(n); err != nil {
			return err
		}
	}
	n.setup.ID, err = host.SetUp.Call(ctx, n.conn, n.setup, streams)
	return err
}

// mayLackAccount reports whether this may be the repetition of a run that created the cluster.
func (r *run) mayLackAccount() bool {
	p := r.plan
	isLater := func(m api.MemberStatus) bool { return m.Role != voter || int(m.ID) > len(r.machines) }
	return p.cluster != nil && !r.Upgrade && r.Replace == "" && r.User != "" &&
		len(p.members) == len(p.cluster.Members) && !slices.ContainsFunc(p.cluster.Members, isLater)
}

func (r *run) createCluster(ctx context.Context) (err error) {
	req := api.InitRequest{User: r.User, Password: r.Password}
	if r.plan.cluster != nil {
		for _, member := range r.plan.cluster.Members {
			req.Members = append(req.Members, api.InitMember{ID: member.ID, Peer: member.PeerAddr})
		}
	} else if req.Members, err = setup.ParseMembers(r.plan.founders[0].setup.Members); err != nil {
		return err
	}
	res, err := host.Init.Call(ctx, r.contact().conn, req, r.progress(r.contact()))
	r.result.Password = res.Password
	r.result.Created = res.User != ""
	return err
}

// join sets up a node unless the cluster has admitted it already, and waits until it has its role.
func (r *run) join(ctx context.Context, n *node) error {
	if !n.HasData {
		st, err := r.status(ctx)
		if err != nil {
			return err
		}
		for _, member := range st.Members {
			if member.Alive && member.ID != n.setup.Replace && member.ID != n.setup.ID {
				n.setup.Seeds = append(n.setup.Seeds, member.AdminAddr)
			}
		}
		req := api.TokenRequest{Role: n.setup.Role, Lifetime: api.Seconds(joinTokenLifetime), By: r.By}
		token, err := host.CreateToken.Call(ctx, r.contact().conn, req, link.Streams{})
		if err != nil {
			return err
		}
		n.setup.Token = token.Token
		if err := r.setUp(ctx, n); err != nil {
			return err
		}
	}
	_, err := host.AwaitJoin.Call(ctx, n.conn, n.setup, r.progress(n.machine))
	return err
}

func (r *run) isOutdated(m api.MemberStatus) bool { return m.Version != r.Version }

// restart first waits for a member that an interrupted run has left restarting.
func (r *run) restart(ctx context.Context) error {
	_, err := retry.Within(ctx, healthWait, pollInterval, func() (bool, error) {
		st, err := r.status(ctx)
		return err == nil && !slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return !m.Alive || !m.State.Steady() }), nil
	})
	if err == nil {
		_, err = host.Restart.Call(ctx, r.contact().conn, r.Version, link.Streams{Progress: &linePrinter{run: r}})
	}
	if err != nil {
		return err
	}
	st, err := r.status(ctx)
	if i := slices.IndexFunc(st.Members, r.isOutdated); i >= 0 {
		return errors.New(st.Members[i].DisplayName() + " still runs PhxSQL " + st.Members[i].Version)
	}
	return err
}

func (r *run) setVirtualIP(ctx context.Context) error {
	_, err := host.ChangeSettings.Call(ctx, r.contact().conn, map[string]string{"proxy.virtual_ip": r.VirtualIP}, link.Streams{})
	return err
}

func (r *run) setBackups(ctx context.Context) error {
	key, err := r.BackupKey()
	key = cmp.Or(r.plan.backupKey, key)
	if err == nil && strings.HasPrefix(r.BackupTarget, "/") {
		_, err = host.AdoptDirectory.Call(ctx, r.contact().conn, r.BackupTarget, link.Streams{})
	}
	if err == nil {
		_, err = host.ChangeSettings.Call(ctx, r.contact().conn, map[string]string{"backup.target": r.BackupTarget, "backup.public_key": key}, link.Streams{})
	}
	return err
}

// awaitHealth records the status when it is healthy, or when the time is up. It does not wait for a
// member that is down and not listed.
func (r *run) awaitHealth(ctx context.Context) (err error) {
	_, canceled := retry.Within(ctx, healthWait, pollInterval, func() (bool, error) {
		var st api.Status
		st, err = r.status(ctx)
		r.result.Status = st
		lost := slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return !m.Alive && !r.lists(m) })
		held := (st.VirtualIP == nil && r.VirtualIP == "") || (st.VirtualIP != nil && st.VirtualIP.Holder != 0)
		return err == nil && ((st.Healthy() && held) || lost) && r.hasBackups(st), nil
	})
	if canceled == nil && err == nil && !r.hasBackups(r.result.Status) {
		return hint.Add(errors.New("no member has written to the backup target yet"),
			"see 'phxsql status'; a directory must be shared, and the user phxsql must have the same ID on all hosts")
	}
	return errors.Join(canceled, err)
}

// hasBackups reports whether the log is being archived, if the options ask for backups.
func (r *run) hasBackups(st api.Status) bool {
	return r.BackupTarget == "" || slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool {
		return m.Alive && m.Backup != nil && !m.Backup.Unexamined && m.Backup.Through > 0
	})
}

// lists reports whether a member is on one of the listed hosts.
func (r *run) lists(member api.MemberStatus) bool {
	return slices.ContainsFunc(r.plan.members, func(m *machine) bool { return m.ID == member.ID }) ||
		slices.ContainsFunc(r.plan.nodes(), func(n *node) bool { return n.setup.ID == member.ID })
}
