package software

import (
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
)

type eventKind string

const (
	switchover eventKind = "switchover"
	kill       eventKind = "kill"
)

// event is a change of master. The zero value stands for the time before the first one.
type event struct {
	kind  eventKind
	run   int
	setup bool // some program was still creating its schema
}

func (e event) String() string {
	switch {
	case e.kind == "":
		return "before any event"
	case e.setup:
		return fmt.Sprintf("%s %d of the setup", e.kind, e.run)
	}
	return fmt.Sprintf("%s %d", e.kind, e.run)
}

// harm is a kind of finding. The values are the driver's words for them.
type harm string

const (
	loggedError harm = "@error"  // an error in the program's log, or a failed task
	exited      harm = "@exit"   // a daemon has exited
	needsRepair harm = "@repair" // the setup has failed, or the program no longer works
	wrongData   harm = "@wrong"
)

// finding is the first harm of its kind after an event.
type finding struct {
	event event
	harm  harm
	text  string
}

// record is what a program's driver has reported so far.
type record struct {
	version     string
	installed   bool
	checked     bool
	abandoned   bool
	tasks       int
	setupEvents int // the number of events that began before the program was installed
	event       event
	findings    []finding
}

func (r *record) begin(e event) {
	r.event = e
	if !r.installed {
		r.setupEvents++
	}
}

func (r *record) addLine(line string) {
	word, text, _ := strings.Cut(line, " ")
	switch h := harm(word); h {
	case "@version":
		r.version = text
	case "@installed":
		r.installed = true
	case "@done":
		r.tasks++
	case "@checked":
		r.checked = true
	case loggedError, exited, needsRepair, wrongData:
		r.add(h, text)
	}
}

func (r *record) add(h harm, text string) {
	if r.count(func(f finding) bool { return f.event == r.event && f.harm == h }) == 0 {
		r.findings = append(r.findings, finding{r.event, h, text})
	}
}

func (r *record) abandon(reason error) {
	r.abandoned = true
	r.add(needsRepair, reason.Error())
}

func (r *record) count(matches func(finding) bool) (n int) {
	for _, f := range r.findings {
		if matches(f) {
			n++
		}
	}
	return n
}

const heading = "program\tversion\ttasks\tevents in setup\tswitchovers with errors\tkills with errors\texits\trepairs\tdata"

// row returns the cells of the report that follow the program's name.
func (r *record) row() string {
	withErrors := func(kind eventKind) int {
		return r.count(func(f finding) bool { return f.harm == loggedError && f.event.kind == kind && !f.event.setup })
	}
	all := func(h harm) int {
		return r.count(func(f finding) bool { return f.harm == h })
	}
	data := "not checked"
	if all(wrongData) > 0 {
		data = "wrong"
	} else if r.checked {
		data = "correct"
	}
	return fmt.Sprintf("%s\t%d\t%d\t%d\t%d\t%d\t%d\t%s",
		r.version, r.tasks, r.setupEvents, withErrors(switchover), withErrors(kill), all(exited), all(needsRepair), data)
}

// report prints the findings and a table. Every finding but an error after a kill fails the test.
func (s *site) report() {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, heading)
	for _, p := range s.programs {
		r := p.snapshot()
		fmt.Fprintf(table, "%s\t%s\n", p.name, r.row())
		for _, f := range r.findings {
			s.t.Logf("%s, %v: %s %.500s", p.name, f.event, f.harm, f.text)
			if f.harm != loggedError || f.event.kind != kill {
				s.t.Fail()
			}
		}
	}
}
