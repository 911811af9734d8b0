package migrate

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// Source specifies the server or cluster to replicate from.
type Source struct {
	Config *mysql.Config
	CA     string   // PEM certificate of the CA that signed the server's certificate; if empty, the server is not verified
	Others []string // addresses of the other members, if the source is a cluster
}

// NewSource returns a source that connects to the first address that answers.
func NewSource(config *mysql.Config, others []string) Source {
	if len(others) > 0 {
		config.DialFunc = dialFirst(append([]string{config.Addr}, others...))
	}
	return Source{Config: config, Others: others}
}

// startReplication fills in the source and the start position in req, and sends the request to the
// cluster.
func (s Source) startReplication(ctx context.Context, c *api.Client, at importer.Position, req api.FollowStart) (api.FollowStatus, error) {
	host, port, err := net.SplitHostPort(s.Config.Addr)
	if err != nil {
		return api.FollowStatus{}, err
	}
	if req.Port, err = strconv.Atoi(port); err != nil {
		return api.FollowStatus{}, hint.Usage(fmt.Sprintf("%q is not a port number", port), "")
	}
	req.Host, req.User, req.Password = host, s.Config.User, s.Config.Passwd
	req.CA, req.Others, req.By = s.CA, s.Others, c.By
	if req.GTIDs = at.GTIDs; at.GTIDs == "" {
		req.File, req.Position = at.File, at.Offset
	}
	return api.StartFollow.Call(ctx, c, req)
}

// importAccount is a temporary administrator account in the cluster. The account exists only while
// a command needs it.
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
	config := mysql.NewConfig()
	config.User, config.Passwd, config.TLSConfig, config.Timeout = importAccount, password, "preferred", 10*time.Second
	config.Net, config.Addr, config.DialFunc = "tcp", "cluster", dialMembers(st.Members)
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
	if refused, ok := errors.AsType[*api.Error](err); ok && refused.Status == http.StatusNotFound {
		return nil // not an error: the node does not support replication from a source, but --copy-only works without it
	}
	if err == nil && st.State != api.FollowNone {
		err = hint.Usage("the cluster is already replicating from "+st.Source, "'phxsql import status' shows its progress; 'phxsql import abort' stops it")
	}
	return err
}

// dialMembers returns a dial function that connects to the first member that answers. It tries the
// master first.
func dialMembers(members []api.MemberStatus) func(context.Context, string, string) (net.Conn, error) {
	var addrs []string
	for _, m := range members {
		if m.Master {
			addrs = append([]string{m.RWAddr}, addrs...)
		} else if m.RWAddr != "" {
			addrs = append(addrs, m.RWAddr)
		}
	}
	return dialFirst(addrs)
}

// dialTimeout is the connection timeout for one address. A timeout is needed because a powered-off
// machine never answers, not even to refuse the connection.
const dialTimeout = 3 * time.Second

// dialFirst connects to the first address that answers.
func dialFirst(addrs []string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return socket.DialFirst(ctx, &net.Dialer{Timeout: dialTimeout}, addrs...)
	}
}
