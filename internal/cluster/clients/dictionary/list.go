package dictionary

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// listTimeout limits the transfer of a list from another member.
const listTimeout = 5 * time.Minute

// list is a kind of definitions that are read all at once.
type list[T any] struct {
	reader *Reader
	call   peers.Method[pageRequest, page[T]]
	query  func(context.Context) ([]T, error) // reads the local server
	pages  pager[T]
}

func newList[T any](r *Reader, call peers.Method[pageRequest, page[T]], query func(context.Context) ([]T, error)) *list[T] {
	l := &list[T]{reader: r, call: call, query: query}
	call.Handle(r.peers, l.serve)
	return l
}

// get prefers the local server, to spare the master.
func (l *list[T]) get(ctx context.Context) ([]T, error) {
	executed := l.reader.journal.Executed().String()
	if items, err := l.readLocal(ctx, executed); err == nil {
		return items, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	items, err := collect(func(cursor string) (p page[T], err error) {
		err = l.call.CallLeader(ctx, l.reader.peers, pageRequest{executed, cursor}, &p)
		return p, err
	})
	return items, err
}

func (l *list[T]) readLocal(ctx context.Context, executed string) ([]T, error) {
	if err := l.reader.await(ctx, executed); err != nil {
		return nil, err
	}
	return l.query(ctx)
}

func (l *list[T]) serve(ctx context.Context, from paxos.NodeID, req pageRequest) (page[T], error) {
	if req.Cursor != "" {
		return l.pages.next(from, req.Cursor)
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	items, err := l.readLocal(ctx, req.Executed)
	if err != nil {
		return page[T]{}, err
	}
	return l.pages.first(from, items)
}
