package migrate

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Source specifies the server or cluster to replicate from.
type Source struct {
	Config   *mysql.Config
	endpoint endpoint.Endpoint // sent to the cluster's members, so that they connect in the same way as this command
}

// NewSource returns the source at an endpoint.
func NewSource(e endpoint.Endpoint) (Source, error) {
	config, err := e.Config()
	return Source{config, e}, err
}

// startReplication fills in the source and the start position in req, and sends the request to the
// cluster.
func (s Source) startReplication(ctx context.Context, c *api.Client, at importer.Position, req api.FollowStart) (api.FollowStatus, error) {
	e := s.endpoint
	host, port, err := net.SplitHostPort(e.Addrs[0])
	if err != nil {
		return api.FollowStatus{}, err
	}
	if req.Port, err = strconv.Atoi(port); err != nil {
		return api.FollowStatus{}, hint.Usage(fmt.Sprintf("%q is not a port number", port), "")
	}
	req.Host = host
	req.User = e.User
	req.Password = e.Password
	req.CA = e.CA
	req.Others = e.Addrs[1:]
	req.By = c.By
	req.TLS = string(e.TLS)
	req.Pins = e.Pins
	req.GTIDs = at.GTIDs
	if at.GTIDs == "" {
		req.File, req.Position = at.File, at.Offset
	}
	return api.StartFollow.Call(ctx, c, req)
}

// checkFromLeader asks the cluster's leader to test its connection to the source. It returns a
// finding if the test fails or cannot be run.
func (s Source) checkFromLeader(ctx context.Context, c *api.Client) []importer.Finding {
	e := s.endpoint
	req := api.FollowCheck{Addrs: e.Addrs, User: e.User, Password: e.Password, CA: e.CA, TLS: string(e.TLS), Pins: e.Pins, By: c.By}
	st, err := api.CheckFollow.Call(ctx, c, req)
	switch {
	case err != nil:
		return []importer.Finding{{Name: "leader_unchecked", Severity: importer.Note,
			What: "the leader's connection to the source server was not tested: " + err.Error(),
			Do:   "make sure that every member reaches the source server"}}
	case st.Problem != nil:
		return []importer.Finding{{Name: st.Problem.Name, Severity: importer.Blocker,
			What: "the cluster's leader cannot replicate from the source server: " + st.Problem.Reason, Do: st.Problem.Hint}}
	}
	return nil
}

// importAccount is a temporary administrator account in the cluster. It exists only while a phxsql
// command, such as 'phxsql import', is using it.
const importAccount = acl.ImportUser

// withTarget connects to the cluster's read-write port with a temporary account, and calls f with
// the connection.
func withTarget(ctx context.Context, c *api.Client, f func(*importer.Cluster) error) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	password := rand.Text()
	if err := createImportAccount(ctx, c, password); err != nil {
		return err
	}
	config, err := endpoint.Endpoint{Addrs: memberAddrs(st.Members), User: importAccount, Password: password}.Config()
	if err != nil {
		return err
	}
	to, err := importer.OpenCluster(config)
	if err != nil {
		return err
	}
	err = f(to)
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropAccountTimeout)
	defer cancel()
	if dropErr := to.DropAccount(cleanupCtx, importAccount); dropErr != nil && err == nil {
		err = dropErr
	}
	return errors.Join(err, to.Close())
}

// masterWaitTimeout is how long a command waits for a failover, or for the only member of a cluster
// to restart.
const masterWaitTimeout = 30 * time.Second

// createImportAccount creates the temporary importAccount. It retries while there is no master or
// the master does not respond.
func createImportAccount(ctx context.Context, c *api.Client, password string) error {
	for began := time.Now(); ; {
		_, err := api.ResetAccount.Call(ctx, c, api.ResetRequest{Account: importAccount, Password: password, Admin: true, By: c.By})
		failed, answered := errors.AsType[*api.Error](err)
		if !answered || failed.Status < http.StatusInternalServerError || time.Since(began) > masterWaitTimeout ||
			retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
		if err := refuseReplicating(ctx, c); err != nil { // check again, because a member that just restarted may not have known about the import
			return err
		}
	}
}

// dropAccountTimeout limits how long dropping the temporary account may take. The account is
// dropped even after Ctrl-C. An account that is left behind is harmless: its random password is not
// stored anywhere, and the next command reuses the account.
const dropAccountTimeout = 5 * time.Second

// refuseReplicating returns an error if the cluster is replicating from a source server. In that
// state, the cluster has no master.
func refuseReplicating(ctx context.Context, c *api.Client) error {
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err == nil && st.State != api.FollowNone {
		err = hint.Usage("the cluster is already replicating from "+st.Source, "'phxsql import status' shows its progress; 'phxsql import abort' stops it")
	}
	return err
}

// sessionsEndTimeout is how long a command waits for the sessions of an earlier command to end.
const sessionsEndTimeout = 10 * time.Second

// refuseConcurrent returns an error if another command is using importAccount. A second command
// would change the account's password and then drop it, and the first one would fail.
func refuseConcurrent(ctx context.Context, c *api.Client) error {
	var other api.Session
	alone, err := retry.Within(ctx, sessionsEndTimeout, 200*time.Millisecond, func() (bool, error) {
		list, _ := api.ListSessions.Call(ctx, c) // if the list is unavailable, the import's lock still protects the data
		i := slices.IndexFunc(list.Sessions, func(s api.Session) bool { return s.User == importAccount })
		if i >= 0 {
			other = list.Sessions[i]
		}
		return i < 0, nil
	})
	if err != nil || alone {
		return err
	}
	return hint.Add(errors.New("another import into this cluster is running, from "+other.Client),
		"wait for it or interrupt it; if its machine is lost, end the sessions of "+importAccount+" that 'phxsql session list' lists")
}

// memberAddrs returns the read-write addresses of the members, with the master's address first.
func memberAddrs(members []api.MemberStatus) []string {
	var addrs []string
	for _, m := range members {
		if m.Master {
			addrs = append([]string{m.RWAddr}, addrs...)
		} else if m.RWAddr != "" {
			addrs = append(addrs, m.RWAddr)
		}
	}
	return addrs
}
