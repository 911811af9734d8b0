package mysqlsuite

import (
	"regexp"
	"slices"
	"strings"
)

const (
	// onlyPlans stands for all statements of a test that differ only in the lines of a query plan.
	// Which plans differ varies between runs.
	onlyPlans = "(query plans)"
	// beginning stands for the output before the first statement.
	beginning = "(beginning)"
	// stopped precedes the message with which a test has ended early on one server. The statements
	// after that point are not compared.
	stopped = "(stops) "
)

var planLine = regexp.MustCompile(`(?m)^ *-> .*\n`)

// block is the last line of a statement, as mysqltest echoes it, and the output up to the next such line.
type block struct{ statement, output string }

func (o outcome) blocks() []block {
	text := outcome{output: o.output}.text()
	blocks := []block{{statement: beginning}}
	start, at := 0, 0
	for line := range strings.Lines(text) {
		at += len(line)
		if strings.HasSuffix(line, ";\n") {
			blocks = append(blocks, block{statement: label(line)})
			start = at - len(line)
		}
		blocks[len(blocks)-1].output = text[start:at]
	}
	return blocks
}

// label abbreviates a text to a line of statements.txt.
func label(text string) string {
	const longest = 100
	text = strings.Join(strings.Fields(text), " ")
	return strings.TrimSpace(strings.ToValidUTF8(text[:min(len(text), longest)], "?"))
}

// differingStatements returns the labels of the statements whose output differs, sorted and without duplicates.
func differingStatements(cluster, single outcome) (labels []string) {
	got, want := cluster.blocks(), single.blocks()
	if cluster.ended != single.ended {
		message, _, _ := strings.Cut(cluster.ended+single.ended, "\n")
		labels = append(labels, stopped+label(strings.TrimPrefix(message, "mysqltest: ")))
		complete := min(len(got), len(want)) - 1
		got, want = got[:complete], want[:complete]
	}
	a, b := outputsByStatement(got), outputsByStatement(want)
	for statement := range outputsByStatement(slices.Concat(got, want)) {
		x, y := strings.Join(a[statement], ""), strings.Join(b[statement], "")
		switch {
		case x == y:
		case planLine.ReplaceAllString(x, "") == planLine.ReplaceAllString(y, ""):
			labels = append(labels, onlyPlans)
		default:
			labels = append(labels, statement)
		}
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}

func outputsByStatement(blocks []block) map[string][]string {
	outputs := map[string][]string{}
	for _, b := range blocks {
		outputs[b.statement] = append(outputs[b.statement], b.output)
	}
	return outputs
}
