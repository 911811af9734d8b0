package outcome

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// The log does not say which statement of a batch has committed a transaction, and a statement that changes nothing
// is not logged. Each statement therefore gets a minimum and a maximum number of transactions.

// bounds limits the number of transactions that successful statements log.
type bounds struct{ least, most int }

// anyNumber exceeds the transactions of any command.
const anyNumber = 1 << 40

func (b *bounds) add(other bounds) {
	b.least += other.least
	b.most += other.most
}

// atMostOne returns the bounds of a transaction that is certain, possible, or neither.
func atMostOne(certain, possible bool) bounds {
	switch {
	case certain:
		return bounds{1, 1}
	case possible:
		return bounds{0, 1}
	}
	return bounds{}
}

// Attribute returns how many of a batch's logged transactions belong to its first unanswered statement. It returns
// false unless that number is certain, and the later statements have committed nothing. If unlogged is set, no
// statement is assumed to be in the log.
func Attribute(parts []statement.Part, answered int, unlogged bool, transactions int) (int, bool) {
	var earlier, first, later bounds
	p := progress{unlogged: unlogged}
	for i := range parts {
		if i <= answered {
			p.observe(parts[i].Status)
		}
		b := p.run(&parts[i])
		switch {
		case i < answered:
			earlier.add(b)
		case i == answered:
			first = b
		default:
			later.add(b)
		}
	}
	count := max(0, transactions-earlier.most)
	certain := transactions == 0 || count == min(transactions-earlier.least, first.most+later.most)
	// A later statement runs only if the first has succeeded.
	return count, certain && (count <= first.least || later.most == 0)
}

// progress is what is known about a session's transaction between two statements.
type progress struct {
	deferred             bool // a change is certainly not committed at once
	hasRows, mayHaveRows bool // the open transaction would be logged
	unlogged             bool
}

// observe applies the status flags that the server has reported.
func (p *progress) observe(status uint16) {
	p.mayHaveRows = status&wire.StatusInTransaction != 0
	p.hasRows = p.hasRows && p.mayHaveRows
	p.deferred = p.mayHaveRows || status&wire.StatusAutocommit == 0
}

func (p *progress) run(s *statement.Part) bounds {
	o := syntax.Of(&s.Text)
	t := o.Tokens
	switch d := ddl.Parse(t); {
	case s.Begins, s.Kind == statement.Commit:
		b := p.endTransaction()
		p.deferred = s.Begins
		return b
	case s.Kind == statement.Rollback:
		p.endTransaction()
		return bounds{}
	case t.Is(0, "rollback"):
		p.hasRows = false
		return bounds{}
	case slices.Contains(s.Variables, "autocommit"):
	case s.Kind == statement.Set && s.Effects&statement.ReadsData == 0, s.Schema != "", s.OnlyReads:
		return bounds{}
	case s.Kind == statement.Set, s.Kind == statement.Select, s.Kind == statement.Insert, s.Kind == statement.Update, s.Kind == statement.Show:
		return p.write(!p.unlogged && changesRows(s, o))
	case !d.Unknown && !d.Temporary && (d.Is(ddl.Create, ddl.Table) || d.Is(ddl.Alter, ddl.Table) || d.Kind == ddl.Index):
		b := p.endTransaction()
		b.add(atMostOne(!p.unlogged && t.Find(0, "exists") < 0, true))
		return b
	}
	*p = progress{mayHaveRows: true, unlogged: true}
	return bounds{0, anyNumber}
}

// endTransaction returns what a commit would log.
func (p *progress) endTransaction() bounds {
	b := atMostOne(p.hasRows, p.mayHaveRows)
	*p = progress{unlogged: p.unlogged}
	return b
}

// write follows a statement that may change rows, at least through a stored function.
func (p *progress) write(certain bool) bounds {
	p.mayHaveRows = true
	if !p.deferred {
		return atMostOne(certain, true)
	}
	p.hasRows = p.hasRows || certain
	return bounds{}
}

// changesRows reports whether a statement has certainly changed a row if it has succeeded. REPLACE and an upsert can
// count a row that stays the same.
func changesRows(s *statement.Part, o *syntax.Statement) bool {
	if insert := statement.PlainInsertOf(o); insert != nil && insert.Rows() > 0 {
		return true
	}
	return s.Changed && !o.Unknown && o.Tokens.Is(0, "insert", "update", "delete") && o.OnDuplicate == nil
}
