package readers

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Allow lets a reader read a log that lacks the rows which foreign keys change. It can be called on
// any member. See api.AllowedPrefix for how that is stored.
func (k *Registry) Allow(ctx context.Context, req api.ReaderRequest) (api.AllowedReader, error) {
	_, err := k.Keep(ctx, api.ReaderRequest{Name: api.AllowedPrefix + req.Name, By: req.By})
	return api.AllowedReader{Name: req.Name}, err
}

// Allowed returns the names that were passed to Allow, in order.
func (k *Registry) Allowed() []string {
	s, _ := k.o.Journal.Settings()
	return allowed(s)
}

// IsAllowed reports whether Allow was called for one of a client's names.
func (k *Registry) IsAllowed(client binlogserver.Reader) bool {
	s, _ := k.o.Journal.Settings()
	return allowedKeys.Key(client.User()).IsSet(s) || allowedKeys.Key(client.Account).IsSet(s) || allowedKeys.Key(client.Name).IsSet(s)
}

const allowedKeys = readerKeys + api.AllowedPrefix

func allowed(s *journal.Settings) (names []string) {
	for name := range allowedKeys.All(s) {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func isAllowance(name string) bool { return strings.HasPrefix(name, api.AllowedPrefix) }
