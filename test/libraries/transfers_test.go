package libraries

import (
	"database/sql"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"
	"text/tabwriter"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// condition decides whether the open transactions can be replayed.
type condition struct {
	name   string
	replay bool // the value of proxy.replay_transactions
	rival  bool // another session changes the rate that the transfers have read
}

var conditions = []condition{
	{name: "replayable", replay: true},
	{name: "rival", replay: true, rival: true},
	{name: "replay-off"},
}

// round is one change of master, with a paused transfer for each command of each program.
type round struct {
	condition
	change
}

func (r round) String() string { return r.name + "/" + r.change.String() }

// TestTransfersAreWholeOrNothing changes the master before each command of each program, including those that
// its library sends unasked. A transfer must be stored whole if the application was told that it has
// committed, and otherwise not at all.
func TestTransfersAreWholeOrNothing(t *testing.T) {
	if *programPattern == "" {
		testenv.RunBy(t, "test-libraries")
	}
	if *onlyCalm {
		t.Skip("-calm applies to services and migrations")
	}
	b := openBank(t)
	b.countCommands(t)
	t.Run("deadlock", b.logDeadlocks)
	for _, c := range conditions {
		fixture.MustRun(t, t.Context(), b.Cluster, "config", "set", "proxy.replay_transactions", strconv.FormatBool(c.replay))
		counts := tally{}
		for _, change := range selectedChanges(t, betweenCommands) {
			r := round{c, change}
			t.Run(r.String(), func(t *testing.T) { b.run(t, r, counts) })
		}
		counts.report(t, c)
	}
}

// countCommands runs each program without a change of master.
func (b *bank) countCommands(t *testing.T) {
	for _, p := range b.programs {
		x := b.prepare(t, p, b.Nodes[0])
		x.start(t)
		told := x.await()
		stored := b.read(t, sql.LevelReadCommitted).of(x)
		if told.word == "failed" || stored != promised[told.word] {
			t.Fatalf("%s without a change of master: stored %+v, but was told %v", p.name, stored, told)
		}
		p.commands = x.relay.count()
		t.Logf("%s sends %d commands: %s", p.name, p.commands, x.relay)
	}
}

func (b *bank) run(t *testing.T, r round, counts tally) {
	fixture.RequireConverged(t, b.Cluster)
	old := b.master(t)
	resume := make(chan struct{})
	transfers := b.pauseEverywhere(t, r.clientNodes(b.Cluster, old), resume)
	written := b.read(t, sql.LevelReadUncommitted)
	committed := b.read(t, sql.LevelReadCommitted)

	if r.rival {
		b.exec(t, "UPDATE bank.rates SET rate = rate + 1")
	}
	r.replace(t, b.Cluster, old)
	close(resume)

	var outcomes []outcome
	for _, x := range transfers {
		outcomes = append(outcomes, x.await())
	}
	final := b.read(t, sql.LevelReadCommitted)
	for i, x := range transfers {
		told, stored := outcomes[i], final.of(x)
		right := stored == promised[told.word]
		if !right {
			t.Errorf("%s stored %+v, but was told %v\nfrom the pause on, it sent: %s", x.name, stored, told, x.relay)
		}
		counts.of(x.library()).add(told, right, written.of(x) != committed.of(x))
	}
}

// pauseEverywhere starts a transfer for each command of each program, and waits until all have paused.
func (b *bank) pauseEverywhere(t *testing.T, nodes []*drill.Node, resume chan struct{}) (transfers []*transfer) {
	for _, p := range b.programs {
		for command := 1; command <= p.commands; command++ {
			x := b.prepare(t, p, nodes[len(transfers)%len(nodes)])
			x.relay.pauseAt = command
			x.relay.resume = resume
			x.start(t)
			transfers = append(transfers, x)
		}
	}
	for _, x := range transfers {
		what := fmt.Sprintf("command %d of %s", x.relay.pauseAt, x.name)
		testenv.Eventually(t, what, func() bool { return x.relay.count() >= x.relay.pauseAt })
	}
	return transfers
}

// count describes the transfers of one library.
type count struct {
	whole, nothing, wrong int
	open                  int // had an uncommitted write at the change of master
	continued             int // were open, and are whole
}

func (c *count) add(told outcome, right, open bool) {
	if open {
		c.open++
	}
	switch {
	case !right:
		c.wrong++
	case told.word == "failed":
		c.nothing++
	default:
		c.whole++
		if open {
			c.continued++
		}
	}
}

// tally holds the count of each library.
type tally map[string]*count

func (y tally) of(library string) *count {
	if y[library] == nil {
		y[library] = &count{}
	}
	return y[library]
}

// report prints the counts, and checks that the condition has had its effect on each library.
func (y tally) report(t *testing.T, under condition) {
	replayable := under.replay && !under.rival
	table := tabwriter.NewWriter(os.Stdout, 12, 0, 1, ' ', tabwriter.AlignRight)
	defer table.Flush()
	fmt.Fprintf(table, "%s\ttransfers\twhole\tnothing\twrong\topen\tcontinued\t\n", under.name)
	for _, library := range slices.Sorted(maps.Keys(y)) {
		c := y[library]
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t\n", library, c.whole+c.nothing+c.wrong, c.whole, c.nothing, c.wrong, c.open, c.continued)
		affected := c.open - c.continued
		if replayable {
			affected = c.continued
		}
		if affected == 0 {
			t.Errorf("%s: %d of %d open transactions of %s have continued", under.name, c.continued, c.open, library)
		}
	}
}
