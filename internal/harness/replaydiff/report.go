package replaydiff

import (
	"fmt"
	"regexp"
	"strings"
)

var errorMessage = regexp.MustCompile(`(error \d+):.*`)

// visible omits the messages of errors, which contain the name of their run.
func visible(description string) string { return errorMessage.ReplaceAllString(description, "$1") }

// report prints the observed run, and the stock server's responses where their text differs.
func report(reason string, reference, observed *Result) string {
	var b strings.Builder
	s := observed.schedule
	fmt.Fprintln(&b, reason)
	for _, text := range s.setup {
		fmt.Fprintf(&b, "  %s;\n", strings.TrimSuffix(text, tableOptions))
	}
	if s.defaults != (Defaults{}) {
		fmt.Fprintf(&b, "  before the logins: %s\n", s.defaults.Statement("GLOBAL"))
	}
	for i, plan := range s.sessions {
		fmt.Fprintf(&b, "  session %c: %s, %+v %s\n", 'A'+i, plan.kind, plan.Client, strings.Join(plan.settings, "; "))
	}
	for _, e := range observed.events {
		if e.began == observed.fault+1 {
			fmt.Fprintln(&b, "  ---- the master changes ----")
		}
		st := s.steps[e.step]
		fmt.Fprintf(&b, "  %2d %c: %s", e.step, 'A'+st.session, st.text(e.reported))
		if st.protocol != plainText {
			fmt.Fprintf(&b, " /* %s */", st.protocol)
		}
		if e.probe == probeRefused {
			fmt.Fprint(&b, " /* after a read that got error 1213 */")
		}
		fmt.Fprintf(&b, " -> %s\n", observed.describe(e))
		if want := reference.describe(reference.event(e.step)); visible(want) != visible(observed.describe(e)) {
			fmt.Fprintf(&b, "        stock server -> %s\n", want)
		}
	}
	fmt.Fprintf(&b, "  final rows:   %v\n", observed.rows)
	if reference != observed {
		fmt.Fprintf(&b, "  stock server: %v\n", reference.rows)
	}
	return named(b.String(), "t")
}

func (r *Result) describe(e *event) string {
	switch {
	case e == nil:
		return "not sent"
	case e.ended == 0:
		return "no response"
	case e.ended == e.began:
		return e.String()
	}
	for _, other := range r.events {
		if other.began == e.ended {
			return fmt.Sprintf("waits until step %d, then %s", other.step, e)
		}
	}
	return fmt.Sprintf("waits until the fault, then %s", e)
}
