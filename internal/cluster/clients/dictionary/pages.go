package dictionary

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// pageSize is the number of bytes after which a page ends. It is well below transport.MaxCall.
const pageSize = 256 << 10

type pageRequest struct {
	Executed string `json:"executed"`
	Cursor   string `json:"cursor"` // "" for the first page
}

type page[T any] struct {
	Items  []T    `json:"items"`
	Cursor string `json:"cursor"` // "" in the last page
}

// pager keeps the rest of one list for each member, so that all pages come from the same query.
type pager[T any] struct {
	rest sync.Map // from paxos.NodeID to page[T]
}

// first returns the first page of the items, and keeps the others.
func (p *pager[T]) first(member paxos.NodeID, items []T) (page[T], error) {
	size := 0
	for i, item := range items {
		if size >= pageSize {
			cursor := rand.Text()
			p.rest.Store(member, page[T]{items[i:], cursor})
			return page[T]{items[:i], cursor}, nil
		}
		encoded, err := json.Marshal(item)
		if err != nil {
			return page[T]{}, fmt.Errorf("encode a definition: %w", err)
		}
		size += len(encoded)
	}
	p.rest.Delete(member)
	return page[T]{Items: items}, nil
}

func (p *pager[T]) next(member paxos.NodeID, cursor string) (page[T], error) {
	stored, _ := p.rest.Load(member)
	rest, _ := stored.(page[T])
	if rest.Cursor != cursor {
		return page[T]{}, errors.New("continue a list of definitions: the cursor is unknown")
	}
	return p.first(member, rest.Items)
}

// collect returns the items of all pages.
func collect[T any](fetch func(cursor string) (page[T], error)) (items []T, err error) {
	var p page[T]
	for {
		if p, err = fetch(p.Cursor); err != nil {
			return nil, err
		}
		items = append(items, p.Items...)
		if p.Cursor == "" {
			return items, nil
		}
	}
}
