package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

func sessionsCommand(io stdio) *cobra.Command {
	list := apiCommand(&cobra.Command{
		Use:   "list",
		Short: "List client sessions and their statements on all members",
		Long: `List the client sessions on all members and their current statements. SESSION consists of the
member whose mysqld runs the session and its CONNECTION_ID() there. VIA is the member to which
the client is connected. A client of the splitting port has one session, on the master; STATE names
the follower that is running its query. A session that has not migrated yet after a change of
master has a substitute ID of at least 4000000000. STATE also shows an open transaction, and how
many sessions wait behind the session's locks, directly or indirectly. It says "cannot migrate" if
the session could not log in to another master.`,
		Example: `  phxsql session list
  phxsql session end 1:4711`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.SessionList, error) {
		return api.ListSessions.Call(ctx, c)
	}, renderSessions)
	end := apiCommand(&cobra.Command{
		Use:   "end SESSION",
		Short: "Terminate a client session and roll back its open transaction",
		Args:  oneArg,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.EndSessionResult, error) {
		member, id, err := parseSession(args[0])
		if err != nil {
			return api.EndSessionResult{}, err
		}
		return api.EndSession.Call(ctx, c, api.EndSessionRequest{Server: member, ID: id, By: c.By})
	}, renderEnded)
	return collection("session", "List and end client sessions", list, end, interruptedCommand(io.out))
}

func interruptedCommand(out io.Writer) *cobra.Command {
	var query api.HarmQuery
	cmd := apiCommand(&cobra.Command{
		Use:   "interrupted",
		Short: "List the sessions that were recently closed or rolled back",
		Long: `List the client sessions that a change of master or a planned operation has closed or rolled back,
with the reason. Each node remembers its last 5,000 until it restarts. A session appears once, with
its latest interruption.`,
		Example: `  phxsql session interrupted --last 10m`,
		Args:    noArgs,
	}, out, func(ctx context.Context, c *api.Client, _ []string) (api.Harm, error) {
		return api.ListInterruptedSessions.Call(ctx, c, query)
	}, func(w io.Writer, harm api.Harm) error {
		_, err := fmt.Fprint(w, cmp.Or(harm.DescribeHistory(), "no session was interrupted\n"))
		return err
	})
	cmd.Flags().DurationVar(&query.Last, "last", time.Hour, "period to look back")
	return cmd
}

func renderEnded(w io.Writer, res api.EndSessionResult) error {
	_, err := fmt.Fprintf(w, "ended session %s of %s from %s\n", res.Name(), orDash(res.User), res.Client)
	return err
}

// onFollower returns the words that follow the state of a session whose query runs on a follower.
func onFollower(s api.Session) string {
	if s.RunsOn == 0 {
		return ""
	}
	return fmt.Sprintf(" (on member %d)", s.RunsOn)
}

// heldLocks returns the words that follow the state of a session that has a transaction or blocks others.
func heldLocks(s api.Session) (text string) {
	if s.Transaction != nil {
		text = ", in a transaction for " + shortTime(time.Duration(*s.Transaction)*time.Second)
	}
	if s.Blocks > 0 {
		text += fmt.Sprintf(", blocks %d", s.Blocks)
	}
	return text
}

// loginObstacle returns the words that follow the state of a session that could not log in to another master.
func loginObstacle(s api.Session) string {
	if s.Obstacle == "" {
		return ""
	}
	return ", cannot migrate: " + s.Obstacle
}

// portName returns the name of a client's port. For the API, the splitting port is a kind of read-write port.
func portName(port string, split bool) string {
	if split {
		return "split"
	}
	return port
}

// parseSession parses a session identifier of the form MEMBER:ID.
func parseSession(text string) (paxos.NodeID, uint32, error) {
	m, s, ok := strings.Cut(text, ":")
	member, err := strconv.ParseUint(m, 10, 32)
	id, err2 := strconv.ParseUint(s, 10, 32)
	if !ok || err != nil || err2 != nil || member == 0 || id == 0 {
		return 0, 0, hint.Usage(fmt.Sprintf("%q is not a session ID", text), "use MEMBER:ID, as listed by 'phxsql session list'")
	}
	return paxos.NodeID(member), uint32(id), nil
}

func renderSessions(w io.Writer, list api.SessionList) error {
	t := newTable(w)
	fmt.Fprintln(t, "SESSION\tCLIENT\tVIA\tPORT\tTLS\tUSER\tDATABASE\tTIME\tSTATE\tSTATEMENT")
	for _, s := range list.Sessions {
		tls, state := "-", s.State
		if s.TLS {
			tls = "yes"
		}
		if state == "" {
			state = strings.ToLower(s.Command)
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", s.Name(), s.Client, s.Via, portName(s.Port, s.Split), tls,
			orDash(tableCell(s.User)), orDash(tableCell(s.Schema)),
			shortTime(time.Duration(s.Seconds)*time.Second), tableCell(state)+onFollower(s)+heldLocks(s)+loginObstacle(s),
			statementCell(string(s.Summary), string(s.Statement)))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	renderIncomplete(w, list.Incomplete)
	return nil
}
