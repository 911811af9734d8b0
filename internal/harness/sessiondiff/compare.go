package sessiondiff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// difference describes how a session on the cluster deviated from the expected behavior.
type difference struct {
	kind      string
	command   int // index of the command whose response differs; equals the number of commands if only the final data differs
	want, got string
}

var (
	generatedID = regexp.MustCompile(`7707\d{7}`)
	// incidental matches text that legitimately differs between servers: the client's host and
	// statement IDs in diagnostics, and the current time.
	incidental = regexp.MustCompile(`'@'(localhost|127[\d.]+)'|statement \(\d+\)|timestamp\\x11(1[1-9]|2)[\d.]+`)
)

// idMap maps each AUTO_INCREMENT value generated on the stock server to the corresponding value on
// the cluster. The two values may differ, because concurrent sessions also allocate values. But a
// stock server's value must correspond to the same cluster value in all responses and in the final
// data.
type idMap map[string]string

// translate replaces the stock server's AUTO_INCREMENT values in want with the cluster's. It maps a
// value that it has not seen before to the value at the same place in got.
func (m idMap) translate(want, got string) string {
	candidates, i := generatedID.FindAllString(got, -1), -1
	return generatedID.ReplaceAllStringFunc(want, func(id string) string {
		if i++; m[id] == "" && i < len(candidates) {
			m[id] = candidates[i]
		}
		if m[id] == "" {
			return id
		}
		return m[id]
	})
}

func (m idMap) equal(want, got string) bool {
	want = m.translate(want, got)
	return want == got || incidental.ReplaceAllString(want, "") == incidental.ReplaceAllString(got, "")
}

// compare adds the exceptions without which the responses would differ to used.
func (m idMap) compare(want, got response, t tolerance, used *exception.Set) *difference {
	w, g := want.serverError(), got.serverError()
	if w.code != g.code || w.state != g.state || (want.err == nil) != (got.err == nil) {
		return &difference{kind: "error", want: want.summary(), got: got.summary()}
	}
	for i := range min(len(want.packets), len(got.packets)) {
		w, g := t.apply(adjustments, want.packets[i], got.packets[i])
		switch kind := m.differingField(w, g); {
		case want.packets[i] == got.packets[i] && kind == "":
		case kind == "":
			used.AddIf(w != g, exception.OtherIdentifier)
			for _, a := range m.needed(t, want.packets[i], got.packets[i]) {
				used.Add(a.kind)
			}
		case t.migrated && isNullVariable(want, i):
			used.Add(exception.NullVariableType)
		default:
			return &difference{kind: kind, want: m.translate(w.String(), ""), got: g.String()}
		}
	}
	if len(want.packets) != len(got.packets) {
		return &difference{kind: "packet sequence", want: fmt.Sprint(want.packets), got: fmt.Sprint(got.packets)}
	}
	return nil
}

// needed returns a minimal list of adjustments with which two packets match.
func (m idMap) needed(t tolerance, want, got packet) (needed []adjustment) {
	if m.differingField(want, got) == "" {
		return nil
	}
	for i, a := range adjustments {
		others := slices.Concat(needed, adjustments[i+1:])
		if m.differingField(t.apply(others, want, got)) != "" {
			needed = append(needed, a)
		}
	}
	return needed
}

// isNullVariable reports whether packet i is the column definition of a user variable whose value
// is NULL. The type of such a column may differ between the cluster and the stock server. In MySQL,
// a statement can give a NULL variable a type merely by mentioning the variable, and a session
// migration does not preserve that type.
func isNullVariable(r response, i int) bool {
	row := slices.IndexFunc(r.packets, func(p packet) bool { return p.kind == "row" })
	if row < i || !variableColumn.MatchString(r.packets[i].text) {
		return false
	}
	return rowField.FindAllString(r.packets[row].text, -1)[i-1] == "NULL"
}

func (m idMap) differingField(want, got packet) string {
	switch {
	case want.kind != got.kind:
		return "packet sequence"
	case !m.equal(want.text, got.text):
		return want.kind
	case want.affected != got.affected:
		return "affected rows"
	case want.insertID|got.insertID != 0 && !m.equal(fmt.Sprint(want.insertID), fmt.Sprint(got.insertID)):
		return "insert id"
	case !m.equal(want.tracker, got.tracker):
		return "session tracker"
	case want.status != got.status:
		return fmt.Sprintf("status flags %#x", want.status^got.status)
	case want.warnings != got.warnings:
		return "warning count"
	case want.info != got.info:
		return "info"
	}
	return ""
}

// summary describes the end of a response.
func (r response) summary() string {
	switch {
	case r.err != nil && r.serverError().code == 0:
		return "connection: " + r.err.Error()
	case r.err != nil:
		return r.err.Error()
	case len(r.packets) == 0:
		return "no response"
	}
	return zeroFields.Replace(r.packets[len(r.packets)-1].String())
}

var zeroFields = strings.NewReplacer(" affected=0", "", " id=0", "", " warnings=0", "", ` info=""`, "", " tracker=[]", "")
