package clientlog

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

const (
	// The changes of a search wait for their authors in batches, which these values limit.
	maxHeldChanges = 20_000
	maxHeldBytes   = 8 << 20
	maxHeldTime    = time.Second
	// maxCommandTail is the longest time from a commit to the end of its command for which the author is found.
	maxCommandTail = 10 * time.Minute
)

// Search is the handler of api.FindChanges.
type Search = func(context.Context, api.LogQuery, func(api.LogChange) error) error

// WithAuthors adds to the results of a search who has made each change, as far as the access log tells.
func (l *Logs) WithAuthors(search Search) Search {
	return func(ctx context.Context, q api.LogQuery, send func(api.LogChange) error) error {
		if !l.logsAccess.Load() && !l.files[Access].exists() {
			return search(ctx, q, send)
		}
		a := authors{merger: merger{nodes: l.peers.Nodes(), ask: l.ask}, warns: q.Warnings, warned: map[string]bool{}, send: send}
		err := search(ctx, q, func(c api.LogChange) error { return a.add(ctx, c) })
		return cmp.Or(err, a.flush(ctx))
	}
}

// authors completes the results of one search.
type authors struct {
	merger merger
	send   func(api.LogChange) error
	warns  bool
	warned map[string]bool

	held  []api.LogChange
	size  int
	since time.Time
}

func (a *authors) add(ctx context.Context, c api.LogChange) error {
	if len(a.held) == 0 {
		a.size, a.since = 0, time.Now()
	}
	a.held = append(a.held, c)
	a.size += len(c.Text) + sizeOf(c.Before) + sizeOf(c.After)
	if len(a.held) < maxHeldChanges && a.size < maxHeldBytes && time.Since(a.since) < maxHeldTime {
		return nil
	}
	return a.flush(ctx)
}

func sizeOf(row []api.LogValue) (size int) {
	for _, v := range row {
		size += len(v.Column)
		if v.Value != nil {
			size += len(*v.Value)
		}
	}
	return size
}

func (a *authors) flush(ctx context.Context) error {
	held := a.held
	a.held = nil
	found, err := a.find(ctx, held)
	if err != nil {
		return err
	}
	for _, c := range held {
		c.Author = found[c.GTID]
		if err := a.send(c); err != nil {
			return err
		}
	}
	return nil
}

// find returns the authors of changes by GTID.
func (a *authors) find(ctx context.Context, changes []api.LogChange) (map[string]*api.LogAuthor, error) {
	wanted := &gtid.Set{}
	var q api.ClientLogQuery
	for _, c := range changes {
		if g, err := gtid.Parse(c.GTID); err == nil && wanted.Add(g) {
			q.From = cmp.Or(q.From, c.Committed.Add(-disorder))
			q.To = c.Committed.Add(maxCommandTail)
		}
	}
	found := map[string]*api.LogAuthor{}
	if wanted.Empty() {
		return found, nil
	}
	err := a.merger.read(ctx, request{Log: Access, Query: q, GTIDs: wanted.String()}, func(r api.ClientRecord) error {
		if r.Event == api.RecordIncomplete {
			return a.warn(r.Reason)
		}
		set, err := gtid.ParseSet(r.GTID)
		if err != nil {
			return a.warn(fmt.Sprintf("member %d: a line is damaged", r.Node))
		}
		author := &api.LogAuthor{User: r.User, Client: r.Client, Session: r.Session}
		for g := range set.Intersect(wanted).All() {
			found[g.String()] = author
		}
		return nil
	})
	return found, err
}

func (a *authors) warn(reason string) error {
	const maxWarnings = 20
	if !a.warns || a.warned[reason] || len(a.warned) == maxWarnings {
		return nil
	}
	a.warned[reason] = true
	return a.send(api.LogChange{Kind: api.LogWarning, Text: "the access log may lack the authors of some changes: " + reason})
}
