package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

type importOptions struct {
	target
	from     string
	password passwordSource
	tls      string
	ca       string
	check    bool
	copyOnly bool
	noCopy   bool
	verify   bool
	accept   []string
	filter   filter.Filter
	workers  int
	output   string
	pem      string   // the contents of the file ca
	others   []string // addresses of further members of the cluster that from names
	back     bool     // the other server is the cluster to which this one has cut over
}

func importCommand(io stdio) *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import --from USER@HOST:PORT",
		Short: "Migrate from a running MySQL server, which serves until the cut-over",
		Long: `Migrate from a running MySQL server (5.7 or later), which serves applications until the cut-over.

The command checks the source server and lists what affects the migration, with remedies. It then
copies rows, accounts, routines, views, triggers and events, and the cluster replicates from the
source server's binary log until 'phxsql import finish'. After an interruption, run the same command
again: rows that the cluster already has are compared, not copied.

A pattern for --include or --exclude is DB or DB.TABLE. * matches any characters, and backticks quote
a name. --exclude takes precedence.

The source account's password comes from --password-file, --password-stdin or the environment
variable ` + importer.PasswordVariable + `, or from a prompt.`,
		Example: `  phxsql import --from root@old-db:3306 --check
  phxsql import --from root@old-db:3306 --password-file old.password
  phxsql import --from root@old-db:3306 --include shop --exclude 'shop.tmp_*'
  phxsql import status
  phxsql import finish`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), io) },
	}
	o.target.flags(cmd)
	o.password.flags(cmd)
	outputFlag(cmd, &o.output)
	f := cmd.Flags()
	f.StringVar(&o.from, "from", "", "the source server, as USER@HOST:PORT; for a cluster, several members separated by commas")
	f.StringVar(&o.tls, "tls", "preferred", "TLS from this command to the source server: preferred, true (verified), skip-verify or false")
	f.StringVar(&o.ca, "tls-ca", "", "file with the CA of the source server's certificate; this command and all members refuse any other server")
	f.BoolVar(&o.check, "check", false, "only check the source server and try its definitions in the cluster, if there is one")
	f.BoolVar(&o.copyOnly, "copy-only", false, "copy a consistent snapshot and do not replicate")
	f.BoolVar(&o.noCopy, "no-copy", false, "replicate without a copy: this cluster was restored from backups of the source cluster")
	f.BoolVar(&o.verify, "verify", false, "compare all rows by checksum after they are copied")
	f.StringSliceVar(&o.accept, "accept", nil,
		"names of findings that must not stop the import; "+importer.AcceptLeftOut+" omits the views and stored programs that the cluster rejects")
	f.StringArrayVar(&o.filter.Include, "include", nil, "migrate only the databases and tables that match this `pattern`; can be repeated")
	f.StringArrayVar(&o.filter.Exclude, "exclude", nil, "do not migrate the databases and tables that match this `pattern`; can be repeated")
	f.IntVar(&o.workers, "workers", 4, "number of sessions that copy rows concurrently")
	for _, other := range []string{"check", "copy-only", "verify"} {
		cmd.MarkFlagsMutuallyExclusive("no-copy", other)
	}
	cmd.AddCommand(importStatusCommand(io), importFinishCommand(io), importAbortCommand(io), importBackCommand(io))
	cmd.AddCommand(importResumeCommands(io)...)
	return cmd
}

// maxWorkers is more than any server benefits from.
const maxWorkers = 64

func (o *importOptions) run(ctx context.Context, io stdio) error {
	if err := checkOutput(o.output); err != nil {
		return err
	}
	if o.workers < 1 || o.workers > maxWorkers {
		return &usageError{fmt.Sprintf("--workers is %d", o.workers), fmt.Sprintf("use 1 to %d", maxWorkers)}
	}
	if err := o.filter.Validate(); err != nil {
		return &usageError{err.Error(), "use DB or DB.TABLE, with * as a wildcard"}
	}
	source, err := o.source(ctx, io)
	if err != nil {
		return err
	}
	src, err := importer.OpenSource(ctx, source)
	if err != nil {
		return err
	}
	defer src.Close() //nolint:errcheck // only read
	src.Select(o.filter)
	c, err := o.connect()
	if err != nil {
		var usage *usageError
		if !o.check || !errors.As(err, &usage) || o.config != "" {
			return err
		}
		return o.report(ctx, io, src, nil, importer.Facts{CopyOnly: o.copyOnly}) // there is no cluster yet
	}
	defer c.Close()
	if err := refuseReplicating(ctx, c); err != nil && !o.check {
		return err
	}
	if o.noCopy {
		return o.followRestored(ctx, io, c, src, source)
	}
	facts, err := o.facts(ctx, c)
	if err != nil {
		return err
	}
	var done importDone
	err = withCluster(ctx, c, func(to *importer.Cluster) error {
		if err := o.report(ctx, io, src, to, facts); err != nil || o.check {
			return err
		}
		return o.copy(ctx, io, src, to, &done)
	})
	if err == nil && done.Generated {
		err = checkMembers(ctx, io, c)
	}
	if err != nil || o.check {
		return err
	}
	return o.startReplication(ctx, io, c, source, &done)
}

// source returns the connection settings of the source server, including the password.
func (o *importOptions) source(ctx context.Context, io stdio) (*mysql.Config, error) {
	user, at, ok := cutLast(o.from, "@")
	if !ok || user == "" || at == "" {
		return nil, &usageError{fmt.Sprintf("--from is %q", o.from), "specify the source server: --from root@old-db:3306"}
	}
	c := mysql.NewConfig()
	var addrs []string
	for _, a := range strings.Split(at, ",") {
		if _, _, err := net.SplitHostPort(a); err != nil {
			a = net.JoinHostPort(strings.Trim(a, "[]"), "3306")
		}
		addrs = append(addrs, a)
	}
	c.User, c.Net, c.Addr, c.TLSConfig, c.Timeout = user, "tcp", addrs[0], o.tls, 10*time.Second
	if o.others = addrs[1:]; len(o.others) > 0 {
		c.DialFunc = dialFirst(addrs)
	}
	var err error
	if o.ca != "" {
		c.TLSConfig = ""
		if c.TLS, err = o.loadCA(); err != nil {
			return nil, err
		}
	}
	if c.Passwd, err = o.password.read(io.in); err != nil || c.Passwd != "" {
		return c, err
	}
	if text, ok := os.LookupEnv(importer.PasswordVariable); ok {
		c.Passwd = text
		return c, nil
	}
	c.Passwd, err = askPassword(ctx, io, "password of "+user+" at "+c.Addr+": ")
	return c, err
}

// loadCA returns a TLS configuration that trusts the CA in --tls-ca.
func (o *importOptions) loadCA() (*tls.Config, error) {
	text, err := textfile.Read(o.ca)
	if err != nil {
		return nil, fmt.Errorf("read --tls-ca: %w", err)
	}
	t, err := pki.SignedBy([]byte(text))
	if err != nil {
		return nil, &usageError{"--tls-ca " + o.ca + ": " + err.Error(),
			"specify the ca.pem in the source server's data directory; a cluster's is in mysqld/data of each node"}
	}
	o.pem = text
	return t, nil
}

// cutLast splits s around the last occurrence of sep.
func cutLast(s, sep string) (before, after string, ok bool) {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+len(sep):], true
}

// refuseReplicating returns an error if the cluster replicates from a source server, and so has no master.
func refuseReplicating(ctx context.Context, c *api.Client) error {
	st, err := c.Following().FollowStatus(ctx)
	if refused, ok := errors.AsType[*api.Error](err); ok && refused.Status == http.StatusNotFound {
		return nil // a node that cannot replicate; --copy-only does not need it
	}
	if err == nil && st.State != api.FollowNobody {
		err = &usageError{"the cluster is already replicating from " + st.Source, "'phxsql import status' shows its progress; 'phxsql import abort' stops it"}
	}
	return err
}

// facts collects the inputs of the check from the members' status.
func (o *importOptions) facts(ctx context.Context, c *api.Client) (importer.Facts, error) {
	f := importer.Facts{CopyOnly: o.copyOnly, Try: o.check}
	st, err := c.Status(ctx)
	for _, m := range st.Members {
		if m.DiskFree > 0 && m.State != api.StateWitness && (f.Free == 0 || m.DiskFree < f.Free) {
			f.Free = m.DiskFree
		}
		if host, _, err := net.SplitHostPort(m.RWAddr); err == nil && m.State != api.StateWitness {
			f.Members = append(f.Members, host)
		}
	}
	return f, err
}

// report prints the findings, and returns an error if one of them prevents the import.
func (o *importOptions) report(ctx context.Context, io stdio, src *importer.Source, to *importer.Cluster, facts importer.Facts) error {
	r, err := importer.Check(ctx, src, to, facts)
	if err != nil {
		return err
	}
	switch {
	case !o.check:
		renderReport(io.err, r)
	case o.output == "json":
		err = printJSON(io.out, r)
	default:
		renderReport(io.out, r)
	}
	stopped := r.Blockers(o.accept)
	if err != nil || len(stopped) == 0 {
		return err
	}
	if o.check {
		return &exitError{exitUnhealthy}
	}
	next := "apply the hints above"
	if !slices.Contains(stopped, "names_taken") { // an import never replaces objects
		next += ", or continue anyway: --accept " + strings.Join(stopped, ",")
	}
	return &hintError{errors.New("nothing was copied: " + strings.Join(stopped, ", ")), next}
}

// copy makes the initial copy.
func (o *importOptions) copy(ctx context.Context, io stdio, src *importer.Source, to *importer.Cluster, done *importDone) error {
	began := time.Now()
	var err error
	done.Result, err = importer.Copy(ctx, src, to, importer.Options{
		Workers: o.workers, Verify: o.verify, LeaveOut: slices.Contains(o.accept, importer.AcceptLeftOut),
		OnProgress: showImportProgress(io.err, began), OnMessage: func(s string) { fmt.Fprintln(io.err, singleLine(s)) },
	})
	if err != nil {
		return err
	}
	done.Seconds = api.Seconds(time.Since(began))
	renderCopied(io.err, done)
	if o.copyOnly {
		return importer.Finish(ctx, to)
	}
	return nil
}

// checkMembers repairs the followers after a copy. They recompute stored generated columns, without
// the session settings with which the master has reproduced the source's values.
func checkMembers(ctx context.Context, io stdio, c *api.Client) error {
	st, err := c.Status(ctx)
	if err != nil || len(st.Members) < 2 {
		return err
	}
	fmt.Fprintln(io.err, "checking the stored generated columns on all members")
	res, err := c.AuditNow(ctx, api.AuditRequest{AcceptMaster: []string{api.AllTables}}) // the master's rows come from the source
	for _, d := range res.Diverged {
		if d.Failed != "" || d.Undecided {
			err = errors.Join(err, fmt.Errorf("node %d differs from the master in %s; %s", d.Node, strings.Join(d.Tables, ", "), repairOutcome(d)))
		}
	}
	if err != nil {
		return &hintError{fmt.Errorf("check the members: %w", err), "run the same command again when 'phxsql status' shows no problem"}
	}
	return nil
}

// followRestored starts replication at the position of the restored data.
func (o *importOptions) followRestored(ctx context.Context, io stdio, c *api.Client, src *importer.Source, source *mysql.Config) error {
	var done importDone
	err := withCluster(ctx, c, func(to *importer.Cluster) (err error) {
		done.Position, err = importer.Restored(ctx, src, to)
		return err
	})
	if err != nil {
		return err
	}
	return o.startReplication(ctx, io, c, source, &done)
}

// startReplication starts replication, unless --copy-only is set, and prints the result.
func (o *importOptions) startReplication(ctx context.Context, io stdio, c *api.Client, source *mysql.Config, done *importDone) error {
	if !o.copyOnly {
		st, err := o.follow(ctx, c, source, done.Position)
		if err != nil {
			return err
		}
		done.Follow = &st
		fmt.Fprintf(io.err, "the cluster is replicating from %s\n", st.Source)
	}
	if o.output == "json" {
		return printJSON(io.out, done)
	}
	if !o.copyOnly {
		fmt.Fprintln(io.out, "show the progress:   phxsql import status\ncut over:            phxsql import finish")
	}
	return nil
}

// importDone is what -o json prints at the end.
type importDone struct {
	importer.Result
	Seconds api.Seconds       `json:"seconds"`
	Follow  *api.FollowStatus `json:"follow,omitempty"`
}

func (o *importOptions) follow(ctx context.Context, c *api.Client, source *mysql.Config, at importer.Position) (api.FollowStatus, error) {
	host, port, err := net.SplitHostPort(source.Addr)
	if err != nil {
		return api.FollowStatus{}, err
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return api.FollowStatus{}, &usageError{fmt.Sprintf("%q is not a port number", port), ""}
	}
	req := api.FollowStart{Host: host, Port: n, User: source.User, Password: source.Passwd,
		CA: o.pem, Others: o.others, GTIDs: at.GTIDs, Back: o.back, By: operatorName()}
	req.Include, req.Exclude = o.filter.Include, o.filter.Exclude
	if at.GTIDs == "" {
		req.File, req.Position = at.File, at.Offset
	}
	return c.Following().StartFollow(ctx, req)
}

// importAccount is an administrator of the cluster that exists only while a command needs it.
const importAccount = acl.ImportUser

// withCluster calls f with the cluster's read-write port, using a temporary account.
func withCluster(ctx context.Context, c *api.Client, f func(*importer.Cluster) error) error {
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

// masterWaitTimeout is how long a command waits for a failover, or for the restart of a sole
// member.
const masterWaitTimeout = 30 * time.Second

// createImportAccount retries its request while there is no master or the master does not respond.
func createImportAccount(ctx context.Context, c *api.Client, password string) error {
	for began := time.Now(); ; {
		_, err := c.ResetAccount(ctx, api.ResetRequest{Account: importAccount, Password: password, Admin: true, By: operatorName()})
		failed, answered := errors.AsType[*api.Error](err)
		if !answered || failed.Status < http.StatusInternalServerError || time.Since(began) > masterWaitTimeout ||
			retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
		if err := refuseReplicating(ctx, c); err != nil { // a restarted member may not have known this at the first check
			return err
		}
	}
}

// dropAccountTimeout limits the removal of the account, which also runs after Ctrl-C. If the
// account is left behind, its random password is not stored anywhere, and the next command reuses
// the account.
const dropAccountTimeout = 5 * time.Second

// dialMembers connects to the first member that answers, the master before the others.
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

// dialTimeout is the connection timeout for one address. It is needed because a machine that is
// powered off does not refuse connections.
const dialTimeout = 3 * time.Second

// dialFirst connects to the first address that answers.
func dialFirst(addrs []string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return socket.DialFirst(ctx, &net.Dialer{Timeout: dialTimeout}, addrs...)
	}
}

// showImportProgress returns a function that prints the progress of a copy periodically.
func showImportProgress(w io.Writer, began time.Time) func(importer.Progress) {
	lastReport := time.Now()
	return func(p importer.Progress) {
		if time.Since(lastReport) < progressPace {
			return
		}
		lastReport = time.Now()
		left := ""
		if p.Rows > 0 && p.Rows < p.About {
			left = ", about " + shortTime(time.Duration(float64(time.Since(began))*float64(p.About-p.Rows)/float64(p.Rows))) + " left"
		}
		fmt.Fprintf(w, "rows: %d of about %d, %s written, %s/s%s\n", p.Rows, p.About, sizeText(p.Bytes),
			sizeText(int64(float64(p.Bytes)/time.Since(began).Seconds())), left)
	}
}
