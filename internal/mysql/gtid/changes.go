package gtid

import (
	"strings"
	"sync"
)

// The functions in this file work on the entries of a set's text. An entry is a UUID with all its tags and intervals.

const (
	uuidLength = 36
	// maxChanged limits the entries that Changes returns.
	maxChanged = 16
)

// Changes compares two texts in MySQL's normal form. It returns the entries that only text has, and those that
// they replace in base. It returns false if there are many, or if text lacks a UUID of base.
func Changes[T string | []byte](base string, text T) (changed, replaced []string, ok bool) {
	for len(text) > 0 {
		old, rest, _ := strings.Cut(base, ",")
		n := len(old)
		if n > 0 && n <= len(text) && string(text[:n]) == old && (n == len(text) || text[n] == ',') {
			base, text = rest, text[min(n+1, len(text)):]
			continue
		}
		for n = 0; n < len(text) && text[n] != ','; {
			n++
		}
		entry := strings.TrimSpace(string(text[:n]))
		text = text[min(n+1, len(text)):]
		changed = append(changed, entry)
		if len(changed) > maxChanged {
			return nil, nil, false
		}
		if base != "" && uuidOf(entry) == uuidOf(old) {
			replaced, base = append(replaced, old), rest
		}
	}
	return changed, replaced, base == ""
}

func uuidOf(entry string) string {
	entry = strings.TrimSpace(entry)
	return entry[:min(len(entry), uuidLength)]
}

// Patch reverses Changes, for texts that Set.String has returned.
func Patch(base string, changed []string) string {
	var b strings.Builder
	b.Grow(len(base) + 2*uuidLength*len(changed))
	for base != "" || len(changed) > 0 {
		entry, rest, _ := strings.Cut(base, ",")
		if len(changed) > 0 && (base == "" || uuidOf(changed[0]) <= uuidOf(entry)) {
			if uuidOf(changed[0]) != uuidOf(entry) {
				rest = base
			}
			entry, changed = changed[0], changed[1:]
		}
		if b.Len() > 0 {
			b.WriteByte(',')
		}
		b.WriteString(entry)
		base = rest
	}
	return b.String()
}

// Parser reads successive values of one growing set, such as a server's gtid_executed. It parses only the entries that
// have changed. The zero value is ready, and is safe for concurrent use.
type Parser struct {
	mu   sync.Mutex
	text string
	set  *Set // the result for text
}

// Parse is like ParseSet. It does not retain the text.
func (p *Parser) Parse(text []byte) (*Set, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if set, ok := p.parseChanges(text); ok {
		return set, nil
	}
	whole := string(text)
	set, err := ParseSet(whole)
	if err != nil {
		return nil, err
	}
	p.text, p.set = whole, set.Clone()
	return p.set.Clone(), nil
}

func (p *Parser) parseChanges(text []byte) (*Set, bool) {
	if !p.set.isShared() {
		return nil, false
	}
	changed, replaced, ok := Changes(p.text, text)
	if !ok {
		return nil, false
	}
	added, err := ParseSet(strings.Join(changed, ","))
	before, _ := ParseSet(strings.Join(replaced, ",")) // part of a text that was valid
	if err != nil || !added.ContainsSet(before) {
		return nil, false
	}
	set := p.set.Clone()
	set.Union(added)
	return set, true
}

// Formatter returns the text of successive values of one set, and formats only the entries that have
// changed. The zero value is ready, and is safe for concurrent use.
type Formatter struct {
	mu   sync.Mutex
	set  *Set
	text string
}

// Format returns set.String().
func (f *Formatter) Format(set *Set) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.set.Equal(set) {
		return f.text
	}
	if changed, ok := f.changedEntries(set); ok {
		f.text = Patch(f.text, changed)
	} else {
		f.text = set.String()
	}
	f.set = set.Clone()
	return f.text
}

// changedEntries returns the entries of set that differ from the last text, if the set is large and has only grown a little.
func (f *Formatter) changedEntries(set *Set) ([]string, bool) {
	if !set.isShared() || !set.ContainsSet(f.set) {
		return nil, false
	}
	added := set.Minus(f.set)
	if added.Intervals() > maxChanged {
		return nil, false
	}
	entries := added.Clone()
	for src := range added.Sources() {
		if at := strings.Index(f.text, src.UUID.String()); at >= 0 {
			entry, _, _ := strings.Cut(f.text[at:], ",")
			before, _ := ParseSet(entry) // part of a text that String has returned
			entries.Union(before)
		}
	}
	return strings.Split(entries.String(), ","), true
}
