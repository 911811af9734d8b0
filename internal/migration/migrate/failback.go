package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/migration/failback"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// FailbackLink describes the replication from the cluster to the former source server.
type FailbackLink struct {
	Addr      string // the address at which the former source server reaches the cluster
	Encrypted bool
	Notices   []api.Problem // what the operator must know about the replication
}

// FailbackOptions are the settings of the replication to the former source server.
type FailbackOptions struct {
	// Via is the address at which the server reaches the cluster; the default is the master's.
	Via string
	// Force accepts a server that has committed transactions since the cut-over.
	Force bool
	// ClusterCA is the path of the cluster's CA certificate on the server's machine, or NoClusterCA.
	// By default, the file is created.
	ClusterCA string
}

// NoClusterCA is the value of FailbackOptions.ClusterCA with which the server accepts any certificate.
const NoClusterCA = "none"

// StartFailback makes the former source server a replica of the cluster, and returns when that
// server has caught up.
func StartFailback(ctx context.Context, c *api.Client, s *failback.Server, o FailbackOptions) (res FailbackLink, err error) {
	link, err := failbackLink(ctx, c, o.Via)
	if err != nil {
		return res, err
	}
	r, err := checkFormerSource(ctx, c, s)
	if err != nil {
		return res, err
	}
	about, password := s.About, link.Password
	about.By = c.By
	if s.NeedsNativePassword() {
		about.NativeHash, password = wire.BridgedPassword(link.Password)
	}
	cutover, err := setFormerSource(ctx, c, about)
	if err != nil {
		return res, err
	}
	if !r.Configured && !o.Force {
		if res.Notices, err = checkUnchanged(ctx, s, cutover); err != nil {
			return res, err
		}
	}
	if link.CAFile, err = clusterCAFile(ctx, c, s, o); err != nil {
		return res, err
	}
	differences, err := s.Differences(ctx)
	if err != nil {
		return res, err
	}
	res.Notices = slices.Concat(res.Notices, cutover.Notices, differences, s.MissingDefiners(ctx))
	if _, err := api.KeepReader.Call(ctx, c, api.ReaderRequest{Name: failback.User, By: c.By}); err != nil {
		return res, err
	}
	from := failback.Position{File: cutover.File, Offset: cutover.Position}
	if r.Configured {
		if from, err = s.Pause(ctx); err != nil {
			return res, err
		}
	}
	var end importer.Position
	if err := withTarget(ctx, c, func(to *importer.Cluster) (err error) {
		end, err = to.CreateReplicaAccount(ctx, failback.User, password)
		return err
	}); err != nil {
		return res, err
	}
	res.Addr = net.JoinHostPort(link.Host, strconv.Itoa(link.Port))
	res.Encrypted, err = s.Start(ctx, link, from, failback.Position{File: end.File, Offset: end.Offset})
	if errors.Is(err, failback.ErrDiscards) && !r.Configured { // remove the new channel, which a restart of the server would start
		err = errors.Join(err, s.Detach(ctx))
	}
	return res, err
}

// clusterCAFile returns the file with which the server verifies the cluster's certificate, or "" if
// the operator has waived that.
func clusterCAFile(ctx context.Context, c *api.Client, s *failback.Server, o FailbackOptions) (file string, err error) {
	switch {
	case o.ClusterCA == NoClusterCA, o.ClusterCA == "" && s.Plain:
		return "", nil
	case o.ClusterCA != "":
		return o.ClusterCA, nil
	}
	ca, err := api.GetCA.Call(ctx, c)
	if err == nil {
		file, err = s.StoreCA(ctx, ca.PEM)
	}
	if err != nil {
		return "", hint.Add(fmt.Errorf("store the cluster's CA certificate on the source server: %w", err),
			"copy the output of 'phxsql ca', or your own CA, to that machine, and add --cluster-ca PATH; --cluster-ca "+NoClusterCA+" accepts any certificate")
	}
	return file, nil
}

// setFormerSource tells the cluster which server will replicate from it, and adds a notice if that server does not get the
// cluster's encryption.
func setFormerSource(ctx context.Context, c *api.Client, about api.FormerSource) (api.FollowResult, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return api.FollowResult{}, err
	}
	encrypted := slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.Encryption != nil })
	res, err := api.SetFormerSource.Call(ctx, c, about)
	if encrypted && about.NoKeyring {
		res.Notices = append(res.Notices, api.Problem{
			Name:   problem.FailbackUnencrypted,
			Reason: "the source server has no keyring, so it stores the cluster's encrypted tables without encryption",
			Hint:   remedy.Of(problem.FailbackUnencrypted, remedy.English),
		})
	}
	return res, err
}

// checkFormerSource returns the replica status of the former source server. It fails if the server
// is writable, and so may have changed since the cut-over. It also fails if the server is a replica
// of something other than this cluster.
func checkFormerSource(ctx context.Context, c *api.Client, s *failback.Server) (failback.Replica, error) {
	r, err := s.Replica(ctx)
	switch {
	case err != nil:
	case !s.ReadOnly:
		err = hint.Add(errors.New("the source server is writable, and may have changed since the cut-over"),
			"if it has not, run SET GLOBAL super_read_only = ON there; otherwise load a dump of the cluster into it")
	case r.Configured && r.User != failback.User && !readsCluster(ctx, c, s):
		err = hint.Add(errors.New("the source server is configured as a replica of "+r.Host),
			"if that has ended, run STOP REPLICA and RESET REPLICA ALL there")
	default:
		err = s.CheckAppliesAll(ctx)
	}
	return r, err
}

// checkUnchanged returns an error if the server has committed a transaction since the cut-over. If
// the server has no GTIDs and the cut-over did not record its binary log position, the check is
// impossible, and checkUnchanged returns a notice instead.
func checkUnchanged(ctx context.Context, s *failback.Server, cutover api.FollowResult) (notices []api.Problem, err error) {
	var found string
	switch {
	case s.About.GTIDs:
		if found, err = s.CommittedBeyond(ctx, cutover.GTIDs); err != nil {
			return nil, err
		}
	case cutover.SourceFile == "":
		return []api.Problem{{
			Name:   problem.FailbackUnverified,
			Reason: "the cut-over has not recorded the end of the source's binary log, so later writes on the source were not detected",
			Hint:   remedy.Of(problem.FailbackUnverified, remedy.English),
		}}, nil
	default:
		if found, err = s.CommittedAfter(ctx, failback.Position{File: cutover.SourceFile, Offset: cutover.SourcePosition}); err != nil {
			return nil, hint.Add(fmt.Errorf("verify that the source server is unchanged since the cut-over: %w", err),
				"that needs its binary log and the REPLICATION SLAVE privilege; if you know that it is unchanged, use --accept source_changes")
		} else if found != "" {
			found = "the first is at " + found
		}
	}
	if found == "" {
		return nil, nil
	}
	return nil, hint.Add(errors.New("the source server has committed transactions since the cut-over: "+found),
		"inspect them with mysqlbinlog (a restart logs the emptying of MEMORY tables); if they change no data that you need, use --accept source_changes")
}

// readsCluster reports whether the server is connected to this cluster as a replica.
func readsCluster(ctx context.Context, c *api.Client, s *failback.Server) bool {
	list, err := api.ListReaders.Call(ctx, c)
	return err == nil && slices.ContainsFunc(list.Readers, func(r api.Reader) bool { return r.Name == s.About.UUID })
}

// failbackLink returns the address and a new password with which the former source server connects
// to the cluster.
func failbackLink(ctx context.Context, c *api.Client, via string) (failback.Link, error) {
	if via == "" {
		st, err := c.Status(ctx)
		if err != nil {
			return failback.Link{}, err
		}
		master, ok := st.CurrentMaster()
		if !ok {
			return failback.Link{}, hint.Add(errors.New("the cluster has no master"), "see 'phxsql status'; a failback begins after 'phxsql import finish'")
		}
		via = master.RWAddr
	}
	host, port, _ := net.SplitHostPort(via)
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || host == "" {
		return failback.Link{}, hint.Usage(fmt.Sprintf("--via is %q", via), "use HOST:PORT")
	}
	return failback.Link{Host: host, Port: int(n), Password: "Fb1-" + rand.Text()}, nil // MySQL limits a replication password to 32 characters
}

// FinishFailback makes the cluster read-only, waits until the former source server has all
// transactions, and then makes that server writable. If the wait exceeds the time limit, the
// cluster accepts writes again.
func FinishFailback(ctx context.Context, c *api.Client, s *failback.Server, limit time.Duration) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	r, err := s.Replica(ctx)
	resumed := st.ReadOnly && !s.ReadOnly
	switch {
	case err != nil:
		return err
	case resumed && !r.Configured:
		return hint.Add(errors.New("the source server is writable and is not a replica"), "if the failback is complete, there is nothing left to do")
	case resumed && (r.User == failback.User || readsCluster(ctx, c, s)):
	case !s.ReadOnly:
		return hint.Add(errors.New("the source server is writable, and may have changed since the cut-over"),
			"if it has not, run SET GLOBAL super_read_only = ON there")
	case !r.Running || !readsCluster(ctx, c, s):
		return hint.Add(errors.New("the source server does not replicate from this cluster: "+cmp.Or(r.Problem, "-")),
			"see SHOW REPLICA STATUS there, or run 'phxsql import failback start'")
	default:
		if err := s.CheckAppliesAll(ctx); err != nil {
			return err
		}
	}
	end, err := setReadOnly(ctx, c, true)
	if err == nil {
		err = s.CheckMayUnlock(ctx, end)
	}
	if err == nil {
		wait, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err = s.Await(wait, failback.Position{File: end.File, Offset: end.Position})
	}
	// Ignore cancellation from here on, so that Ctrl-C cannot leave both sides read-only.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err == nil {
		err = s.MakeWritable(ctx)
	}
	switch {
	case errors.Is(err, failback.ErrUnknownOutcome):
		return hint.Add(errors.Join(err, supersede(ctx, c)), "the cluster stays read-only; repeat the command")
	case err != nil && !st.ReadOnly:
		_, undone := setReadOnly(ctx, c, false)
		return errors.Join(err, undone)
	case err != nil:
		return err
	}
	if err := errors.Join(supersede(ctx, c), s.UnlockAccounts(ctx, end), s.EnableEvents(ctx, end), forgetFailback(ctx, c)); err != nil {
		return hint.Add(err, "the source server accepts writes; repeat the command to complete the failback")
	}
	return s.Detach(ctx)
}

// StopFailback cancels the failback, and drops the former source server's replication account in
// the cluster. It reports whether the account was dropped. The account cannot be dropped while the
// cluster is read-only.
func StopFailback(ctx context.Context, c *api.Client) (dropped bool, err error) {
	st, err := c.Status(ctx)
	if err = errors.Join(err, forgetFailback(ctx, c)); err != nil || st.ReadOnly {
		return false, err
	}
	err = withTarget(ctx, c, func(to *importer.Cluster) error { return to.DropAccount(ctx, failback.User) })
	return err == nil, err
}

// forgetFailback unregisters the former source server as a reader of the binary log. The cluster
// then stops retaining the part of the replicated log that this server has not read.
func forgetFailback(ctx context.Context, c *api.Client) error {
	_, err := api.ForgetReader.Call(ctx, c, api.ReaderRequest{Name: failback.User, By: c.By})
	if refused := new(api.Error); errors.As(err, &refused) && refused.Status == http.StatusNotFound {
		return nil
	}
	return err
}

func setReadOnly(ctx context.Context, c *api.Client, on bool) (api.ReadOnlyResult, error) {
	return api.SetReadOnly.Call(ctx, c, api.ReadOnlyRequest{Enabled: &on, By: c.By})
}

// supersede records in the cluster that another server has taken over, so that the cluster refuses
// to leave read-only mode.
func supersede(ctx context.Context, c *api.Client) error {
	_, err := api.SetReadOnly.Call(ctx, c, api.ReadOnlyRequest{Enabled: new(true), Superseded: true, By: c.By})
	return err
}
