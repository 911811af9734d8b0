package consistency

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/paxos"
)

// The result of a consistency check lists advisory differences, which cause no repair. It also
// lists the members whose accounts could not be compared, once per member and reason.
func TestCheckResultListsSkippedAccountsAndWarnings(t *testing.T) {
	chunks := []Chunk{
		{Table: Table{Schema: "mysql", Name: "user"}, Rule: "accounts/1"}, {Table: Table{Schema: "mysql", Name: "db"}, Rule: "accounts/1"},
		{Table: Table{Schema: "shop", Name: "t"}},
	}
	sums := func(unknown ...string) (list []Sum) {
		for _, u := range unknown {
			list = append(list, Sum{Unknown: u})
		}
		return list
	}
	p := checkRun{nodes: map[paxos.NodeID]int{}}
	if got := p.remark(); got != "" {
		t.Errorf("nothing to remark: %q", got)
	}
	for range 2 {
		p.noteGaps(chunks, []Result{
			{Node: 1, Sums: sums("", "", "")}, {Node: 2, Sums: sums("", "", "")},
			{Node: 3, Sums: sums("its server has version 8", "its server has version 8", "")},
		})
	}
	if !p.res.Incomplete || len(p.res.Skipped) != 1 || !strings.Contains(p.res.Skipped[0], "node 3: its server has version 8") {
		t.Errorf("skipped: %q", p.res.Skipped)
	}
	p.res.Advice = []string{"a grant differs"}
	if got := p.remark(); !strings.Contains(got, p.res.Skipped[0]) || !strings.Contains(got, "a grant differs (hint: GRANT the privilege on the master") {
		t.Errorf("remark: %q", got)
	}
}

// The number of compared rows that a consistency check reports excludes accounts and object
// definitions.
func TestRowCountExcludesAccountTables(t *testing.T) {
	p := checkRun{a: &Checker{o: Options{Self: 1}}}
	p.count([]Chunk{{Rule: "accounts/1"}, {}}, []Result{
		{Node: 1, Sums: []Sum{{Rows: 7}, {Rows: 30}}}, {Node: 2, Sums: []Sum{{Rows: 8}, {Rows: 31}}},
	})
	if p.res.Rows != 30 {
		t.Errorf("%d rows", p.res.Rows)
	}
}

// An interrupted check resumes after the saved key value. If the saved table has been dropped, the
// check resumes at the next table.
func TestCheckResumesAtSavedCursor(t *testing.T) {
	one := "1"
	table := func(name string) Table { return Table{Schema: "s", Name: name} }
	p := checkRun{tables: []Table{table("a"), table("c")}}
	after := ints(one)
	for name, want := range map[string]struct {
		next int
		keep bool
	}{"a": {0, true}, "b": {1, false}, "c": {1, true}, "d": {2, false}} {
		p.seek(Cursor{Table: table(name), After: after})
		if p.next != want.next || (p.from.After != nil) != want.keep {
			t.Errorf("%s: table %d, from %v", name, p.next, p.from)
		}
	}
}

// Only chunks with an unknown checksum are retried, and checksums from different rounds are never
// compared.
func TestOnlyChunksWithUnknownChecksumAreRetried(t *testing.T) {
	chunks := []Chunk{{Table: Table{Schema: "s", Name: "a"}}, {Table: Table{Schema: "s", Name: "b"}}}
	known := Result{Node: 1, Sums: []Sum{{}, {}}}
	if at := unknown(chunks, []Result{known}); at != nil {
		t.Errorf("got %v", at)
	}
	results := []Result{known, {Node: 2, Sums: []Sum{{}, {Unknown: tableLocked}}}, {Node: 3, Sums: []Sum{{}, {}}}}
	at := unknown(chunks, results)
	if len(at) != 1 || at[0] != 1 {
		t.Fatalf("got %v", at)
	}
	if (&checkRun{verifying: 2}).requireCompared(chunks, results) == nil {
		t.Error("new data count as verified although a table was locked")
	}
	// The chunk is compared again. By then the table has grown, and node 3 does not take part.
	merge(results, []Result{{Node: 2, Sums: []Sum{{Rows: 1}}}, {Node: 1, Sums: []Sum{{Rows: 1}}}}, at)
	var step stepResult
	step.note(chunks, results, false)
	if d := Judge(len(chunks), results, 1); d != nil || len(step.agreed) != 2 || !strings.HasPrefix(step.gap, "s.b on node 3") {
		t.Errorf("got %+v and %+v", d, step)
	}
}

// A member waits for a limited time until its log reaches the position of a comparison. After the
// timeout, the comparison fails and can no longer start.
func TestComparisonTimesOutWaitingForLogPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m roundTracker
		local := m.register(t.Context(), request{ID: "x"})
		<-local.done
		if local.begin() || local.err == nil || m.of("y") != nil {
			t.Errorf("the round is still waiting: %v", local.err)
		}
	})
}

func TestMemberThatMissedComparisonsIsReported(t *testing.T) {
	p := checkRun{rounds: 1, nodes: map[paxos.NodeID]int{1: 1, 2: 1}}
	p.noteMembers([]paxos.NodeID{1, 2, 3})
	if !p.res.Incomplete || p.remark() != "not compared: node 3: it did not take part in the check" {
		t.Errorf("got %+v", p.res)
	}
}

func TestCheckEventReportsWhetherAllRowsWereCompared(t *testing.T) {
	p := checkRun{nodes: map[paxos.NodeID]int{}}
	p.res.Advice = []string{"a grant differs"}
	p.skip("definitions: a member runs another MySQL version")
	var unsearchable Sum
	unsearchable.Indexes.Omitted = "index i: it cannot be searched"
	p.noteGaps([]Chunk{{Rule: indexRule}}, []Result{{Node: 1, Sums: []Sum{unsearchable}}, {Node: 2, Sums: []Sum{unsearchable}}})
	p.noteMembers([]paxos.NodeID{1, 2})
	if !p.event().Audit.AllRows {
		t.Errorf("rows count as not compared: %s", p.remark())
	}
	p.noteMembers([]paxos.NodeID{1, 2, 3})
	if p.event().Audit.AllRows {
		t.Error("the rows of an absent member count as compared")
	}
}

func TestRowsThatWereNotComparedAreReported(t *testing.T) {
	chunks := []Chunk{{Table: Table{"s", "t"}}}
	known := func(node paxos.NodeID) Result { return Result{Node: node, Sums: []Sum{{Rows: 5}}} }
	for want, c := range map[string]struct {
		second []Result
		rows   uint64
	}{
		"":                            {[]Result{known(1), known(2), known(3)}, 10},
		"s.t on node 1: corrupt":      {[]Result{{Node: 1, Sums: []Sum{{Unknown: "corrupt"}}}, known(2), known(3)}, 5},
		"s.t on node 3: no checksums": {[]Result{known(1), noResult(2, 1, errNotReached), noResult(3, 1, errNotReached)}, 5},
		"node 3: it missed 1 of 2":    {[]Result{known(1), known(2)}, 10},
	} {
		p := checkRun{a: &Checker{o: Options{Self: 1}}, nodes: map[paxos.NodeID]int{}}
		for _, results := range [][]Result{{known(1), known(2), known(3)}, c.second} {
			p.noteGaps(chunks, results)
			p.count(chunks, results)
		}
		p.noteMembers([]paxos.NodeID{1, 2, 3})
		if p.res.Incomplete != (want != "") || p.res.Rows != c.rows || !strings.Contains(strings.Join(p.res.Skipped, ";"), want) {
			t.Errorf("want %q and %d rows, got %+v", want, c.rows, p.res)
		}
	}
}

// Verification of a node's new data fails if the node cannot read a table that the master can read.
// Verification continues if the node is only unable to make a certain kind of comparison, for
// example because it runs another MySQL version.
func TestUnreadableTableBlocksVerificationOfNewData(t *testing.T) {
	const missing = "Error 1812 (HY000): Tablespace is missing for table `shop`.`t`."
	for _, c := range []struct {
		rule, master, node string
		verifying          paxos.NodeID
		blocked            bool
	}{
		{verifying: 2},
		{node: missing, verifying: 2, blocked: true},
		{rule: indexRule, node: "Error 1712 (HY000): Index k is corrupted", verifying: 2, blocked: true},
		{master: tableLocked, verifying: 2, blocked: true},
		{node: missing},
		{master: missing, verifying: 2},
		{master: missing, node: missing, verifying: 2},
		{rule: indexRule, node: otherVersion + "9", verifying: 2},
		{rule: accountRule, node: keyChanged, verifying: 2}, // the answer of a release without rules
	} {
		p := checkRun{verifying: c.verifying}
		err := p.requireCompared([]Chunk{{Table: Table{"shop", "t"}, Rule: c.rule}},
			[]Result{{Node: 2, Sums: []Sum{{Unknown: c.node}}}, {Node: 1, Sums: []Sum{{Unknown: c.master}}}})
		if (err != nil) != c.blocked {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
