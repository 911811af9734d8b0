package proxy

import (
	"context"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestOnlyAdministratorsMayExceedSessionLimit(t *testing.T) {
	for name, limit := range map[string]func(*Options){
		"port":   func(o *Options) { o.MaxSessions = 1 },
		"server": func(o *Options) { o.ServerSessions = func() int { return 1 } },
	} {
		t.Run(name, func(t *testing.T) {
			master, other, _ := tlsNodes(t, limit, func(o *Options) {
				o.SpareSessions, o.MayUseSpare = 8, func(_ context.Context, user string) bool { return user == "sha2" }
			})
			if err := openDB(t, other.rw, "blank", nil).Ping(); err != nil {
				t.Fatal(err)
			}
			for _, n := range []*node{master, other} {
				for _, transport := range []func(*mysql.Config){nil, withTLS} {
					if err := openDB(t, n.rw, "blank", transport).Ping(); !wire.HasCode(err, wire.CodeTooManyConnections) {
						t.Errorf("an ordinary account got %v", err)
					}
					if err := openDB(t, n.rw, "sha2", transport).Ping(); err != nil {
						t.Errorf("an administrator got %v", err)
					}
				}
			}
		})
	}
}
