package agent

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/staging"
	"github.com/phxsql/phxsql/internal/recovery/backup"
	"github.com/phxsql/phxsql/paxos"
)

// callBackupNow is the peer call that starts a full backup on the member that writes backups.
var callBackupNow = peers.Declare[api.BackupRequest, api.BackupResult]("backup_now")

// callVerifyBackup asks the member that writes backups to start a test restore.
var callVerifyBackup = peers.Declare[api.BackupRequest, api.BackupResult]("verify_backup")

// backups connects package backup to this node. It also elects the backup sender, which is the
// member that writes backups to the target.
type backups struct {
	*backup.Backup
	a        *Agent
	election backup.Election
	space    *staging.Space // shared with rehearsals and upgrade trials
}

// buildBackups creates a.backups and registers its peer calls.
func buildBackups(a *Agent) {
	a.backups = &backups{a: a, space: &staging.Space{MinFree: int64(a.cfg.Health.MinFree)}}
	a.backups.Backup = backup.New(backup.Options{
		Log: a.group, Journal: a.journal.Journal, Server: a.db.Server, Size: a.db.Data.Size, Engine: a.release, Cluster: a.roster.Cluster,
		Config: a.backups.config, Elected: a.backups.sends, Chosen: a.backups.chosen, CaughtUp: a.caughtUp,
		ConfigThrough: a.backups.configThrough, Now: a.peers.Now, Members: a.backups.members,
		Self: a.cfg.Node.ID, CredentialsFile: a.cfg.Backup.CredentialsFile, StagingDir: config.StagingDirOf(&a.cfg),
		UsedByOthers: a.backups.usedByOthers, LocatedByOthers: a.backups.locatedByOthers, Repaired: a.backups.repaired,
		Settle: a.db.alters.Settle, Pace: a.rebuild.BeginBackup, Logger: a.component("backup"),
		Clone: a.rebuild.CopyLocal, DataKeys: a.db.Encryption.DataKeys, Space: a.backups.space, PassRequest: a.backups.passRequest,
		TestRestores: backup.TestRestores{
			Config: a.settings.Now, Install: a.db.Install, Record: a.checker.Record, Publish: a.events.Record, Group: datadir.LogGroup,
			Serve:      a.backups.serveTrial,
			BufferPool: func() int64 { return staging.BufferPool(a.db.Options.BufferPool().Size, proc.CurrentLimits().Memory) },
			IsFollower: func() bool { return a.backups.state() == api.StateFollower },
			// The service is created later.
			CheckKeyVolume: func(ctx context.Context) error { return a.encryption.CheckVolume(ctx) },
		},
	})
	callBackupNow.Handle(a.peers, a.backups.onNow)
	callVerifyBackup.Handle(a.peers, a.backups.onVerify)
	a.backups.handleAccessCalls()
}

// elected reports whether this node is currently selected to write the backups.
func (b *backups) elected() bool {
	now := time.Now()
	var all []backup.Candidate
	for _, m := range b.a.group.Leader().Members.List {
		var ms api.MemberStatus
		var chosen bool
		var ability *peers.BackupAbility
		if m.ID == b.a.cfg.Node.ID {
			ms, chosen = api.MemberStatus{State: b.state(), Backup: b.Status()}, b.named()
			ability = b.announcedAbility()
		} else if an, age, ok := b.a.peers.Get(m.ID, now); ok && age < peers.AliveFor {
			ms, chosen = an.Member, an.BackupMember
			ability = an.BackupAbility
		}
		if ms.State != api.StateFollower && ms.State != api.StateMaster {
			continue
		}
		all = append(all, backup.Candidate{
			ID: m.ID, Master: ms.State == api.StateMaster, Preferred: chosen, Ability: abilityOf(ability),
			IsSender: ms.Backup != nil, Copying: ms.Backup != nil && ms.Backup.FullBackupProgress != nil,
		})
	}
	return b.election.Sender(all, now) == b.a.cfg.Node.ID
}

func (b *backups) announcedAbility() *peers.BackupAbility {
	a := b.Ability()
	return &peers.BackupAbility{Obstacle: int(a.Obstacle), Unchecked: a.Unchecked}
}

func abilityOf(a *peers.BackupAbility) backup.Ability {
	if a == nil {
		return backup.Ability{}
	}
	return backup.Ability{Obstacle: backup.Obstacle(a.Obstacle), Unchecked: a.Unchecked}
}

// named reports whether the setting backup.member selects this node to write the backups. Each
// member evaluates the setting only for itself, and announces the result to its peers. All members
// choose the backup writer from these announcements, so they agree on the choice even if their
// configuration files differ.
func (b *backups) named() bool {
	member := b.a.settings.Now().Backup.Member
	_, err := api.FindMember([]api.MemberStatus{{ID: b.a.cfg.Node.ID, Name: b.a.cfg.DisplayName()}}, member)
	return err == nil && !b.FailedRecently()
}

// members implements backup.Options.Members.
func (b *backups) members() []string {
	var all []string
	for _, m := range b.a.group.Leader().Members.List {
		if m.Name == "" {
			all = append(all, m.Addr)
		} else {
			all = append(all, m.Name+" at "+m.Addr)
		}
	}
	return all
}

// configThrough implements backup.Options.ConfigThrough.
func (b *backups) configThrough() paxos.Instance {
	read := b.a.journal.Point()
	if at := b.a.settings.At(); at < read.Settings.At {
		return at // the journal has read a change that is not in effect yet
	}
	return read.Instance
}

// state returns this node's state.
func (b *backups) state() api.State {
	if s := b.a.loop.Last(); s != nil {
		return s.State()
	}
	return api.StateStarting
}

// chosen returns the position of the last chosen (committed) log entry according to the master, and
// the time at which the master announced that position. The last result is false if there is no
// recent announcement from a master.
func (b *backups) chosen() (paxos.Instance, time.Time, bool) {
	now, _ := b.a.peers.Now()
	if b.a.serves() {
		return b.a.group.Chosen(), now, true
	}
	an, age, ok := b.a.peers.Get(b.a.peers.Master(), time.Now())
	return an.Member.Log.Chosen, now.Add(-age), ok && age < peers.AliveFor && an.Member.Master
}

// usedByOthers reports whether a live member has announced that it has written backups to the given
// target.
func (b *backups) usedByOthers(target string) bool {
	return slices.ContainsFunc(b.a.group.Leader().Members.List, func(m paxos.Member) bool {
		an, ok := b.a.peers.Alive(m.ID)
		return ok && hasWritten(an.Member.Backup, target)
	})
}

func hasWritten(s *api.Backup, target string) bool {
	return s != nil && s.Target == target && s.Through > 0
}

// locatedByOthers implements backup.Options.LocatedByOthers.
func (b *backups) locatedByOthers(target string) (stores []string) {
	for _, m := range b.a.group.Leader().Members.List {
		if an, ok := b.a.peers.Alive(m.ID); ok && an.BackupLocation != nil && an.BackupLocation.Target == target {
			stores = append(stores, an.BackupLocation.Store)
		}
	}
	return stores
}

// repaired returns a log position through which the local server has no pending row repairs. A
// consistency check requests each repair with a log entry.
//
// On a follower, the result is the last position that the node has sent to its mysqld, because the
// node sends no entry after a repair request until the repair is done. On the master, the result is
// the last chosen position, because the master is never repaired.
func (b *backups) repaired() paxos.Instance {
	if b.a.serves() {
		return b.a.group.Chosen()
	}
	return b.a.source.Stats().Through
}

// archived returns the highest log position that any member is known to have archived. The log can
// be trimmed through that position without leaving a gap in the backups.
func (b *backups) archived() paxos.Instance {
	if b.a.settings.Now().Backup.Target == "" {
		return b.a.group.Chosen()
	}
	through := paxos.Instance(0)
	if s := b.Status(); s != nil {
		through = s.Through
	}
	now := time.Now()
	for _, m := range b.a.group.Leader().Members.List {
		if an, _, ok := b.a.peers.Get(m.ID, now); ok && an.Member.Backup != nil {
			through = max(through, an.Member.Backup.Through)
		}
	}
	return through
}

// BackupNow serves api.StartBackup.
func (b *backups) BackupNow(ctx context.Context, req api.BackupRequest) (api.BackupResult, error) {
	return b.askSender(ctx, callBackupNow, req)
}

// VerifyBackup serves api.VerifyBackup.
func (b *backups) VerifyBackup(ctx context.Context, req api.BackupRequest) (api.BackupResult, error) {
	return b.askSender(ctx, callVerifyBackup, req)
}

// passRequest implements backup.Options.PassRequest.
func (b *backups) passRequest(ctx context.Context, fullBackup bool) error {
	call := callVerifyBackup
	if fullBackup {
		call = callBackupNow
	}
	_, err := b.askSender(ctx, call, api.BackupRequest{})
	return err
}

// askSender forwards a request to the member that writes the backups.
func (b *backups) askSender(ctx context.Context, call peers.Method[api.BackupRequest, api.BackupResult], req api.BackupRequest) (api.BackupResult, error) {
	var res api.BackupResult
	if b.a.settings.Now().Backup.Target == "" {
		return res, backup.NoTarget()
	}
	sender, err := b.sender()
	if err != nil {
		return res, err
	}
	err = call.Call(ctx, b.a.peers, sender, req, &res)
	return res, err
}

// sender returns the member that writes the backups.
func (b *backups) sender() (paxos.NodeID, error) {
	now := time.Now()
	for _, m := range b.a.group.Leader().Members.List {
		an, age, ok := b.a.peers.Get(m.ID, now)
		if (m.ID == b.a.cfg.Node.ID && b.Status() != nil) || (m.ID != b.a.cfg.Node.ID && ok && age < peers.AliveFor && an.Member.Backup != nil) {
			return m.ID, nil
		}
	}
	return 0, api.Unavailable("no_backup_sender", "no member is currently responsible for backups",
		"retry in a few seconds; see the problems in 'phxsql status'")
}

func (b *backups) onNow(_ context.Context, _ paxos.NodeID, _ api.BackupRequest) (api.BackupResult, error) {
	return b.result(b.RequestFullBackup(), nil)
}

func (b *backups) onVerify(_ context.Context, _ paxos.NodeID, _ api.BackupRequest) (api.BackupResult, error) {
	requested, err := b.Verify()
	res, err := b.result(!requested.IsZero(), err)
	res.Requested = requested
	return res, err
}

// result builds the response to a backup request. It returns an error if this node is no longer the
// member that writes backups.
func (b *backups) result(accepted bool, err error) (api.BackupResult, error) {
	if err == nil && !accepted {
		err = api.Unavailable("no_backup_sender", "another member is now responsible for backups", "try again")
	}
	return api.BackupResult{Member: b.a.cfg.Node.ID}, err
}
