package libraries

import (
	"crypto/tls"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// bank is a cluster with the tables and the programs of the transfers.
type bank struct {
	*drill.Cluster
	programs    []*program
	certificate tls.Certificate
	accounts    int // how many exist; they are numbered from 0
}

type program struct {
	name     string
	runner   *runner
	commands int // how many it sends if nothing fails
}

// isTransfer reports whether a name has the form LIBRARY/STYLE.
func isTransfer(name string) bool { return strings.Count(name, "/") == 1 }

func (p *program) library() string {
	name, _, _ := strings.Cut(p.name, "/")
	return name
}

// transfer is one run of a program, on three accounts of its own.
type transfer struct {
	*program
	account int
	relay   *relay
	await   func() outcome
}

// balances are those of a transfer's accounts, which begin at zero.
type balances struct{ debit, fee, credit int }

// promised holds the balances that each outcome stands for.
var promised = map[string]balances{
	"charged":   {-10, 1, 10},
	"committed": {-10, 0, 10},
	"failed":    {},
}

func openBank(t *testing.T) *bank {
	b := &bank{
		Cluster:     fixture.Start(t, drill.Options{MaxConnections: 1000, Extra: fixture.LongLease}),
		certificate: selfSignedCertificate(t),
	}
	b.exec(t, "CREATE DATABASE bank",
		"CREATE TABLE bank.accounts (id INT PRIMARY KEY, balance INT NOT NULL)",
		"CREATE TABLE bank.rates (id INT PRIMARY KEY, rate INT NOT NULL)",
		"INSERT INTO bank.rates VALUES (1, 1)")
	for _, l := range selectedLanguages(t) {
		r := startRunner(t, b.Cluster, l)
		for _, name := range r.programs {
			if isTransfer(name) && matches(t, programPattern, name) {
				b.programs = append(b.programs, &program{name: name, runner: r})
			}
		}
	}
	if len(b.programs) == 0 {
		t.Skipf("no transfer matches %q", *programPattern)
	}
	return b
}

func (b *bank) exec(t *testing.T, statements ...string) {
	t.Helper()
	fixture.NoError(t, b.Exec(fixture.Timeout(t, time.Minute), statements...))
}

func (b *bank) master(t *testing.T) *drill.Node {
	return fixture.Master(t, b.Cluster, fixture.Timeout(t, time.Minute))
}

// prepare creates the accounts of a transfer and its relay, which still lacks a pause.
func (b *bank) prepare(t *testing.T, p *program, via *drill.Node) *transfer {
	x := &transfer{program: p, account: b.accounts, relay: &relay{target: via.RW, certificate: b.certificate}}
	b.accounts += 3
	b.exec(t, fmt.Sprintf("INSERT INTO bank.accounts VALUES (%d, 0), (%d, 0), (%d, 0)", x.account, x.account+1, x.account+2))
	return x
}

func (x *transfer) start(t *testing.T) {
	x.relay.listen(t)
	x.await = x.runner.start(t, x.name, x.relay, x.account)
}

// ledger holds the balance of each account.
type ledger map[int]int

func (l ledger) of(x *transfer) balances {
	return balances{l[x.account], l[x.account+1], l[x.account+2]}
}

// read returns the balances that the master shows at an isolation level.
func (b *bank) read(t *testing.T, level sql.IsolationLevel) ledger {
	db := fixture.OpenAs(t, b.master(t).RW, b.User, b.Password)
	defer db.Close()
	tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: level})
	fixture.NoError(t, err)
	defer tx.Rollback()
	rows, err := tx.Query("SELECT id, balance FROM bank.accounts")
	fixture.NoError(t, err)
	defer rows.Close()
	l := ledger{}
	for rows.Next() {
		var id, balance int
		fixture.NoError(t, rows.Scan(&id, &balance))
		l[id] = balance
	}
	fixture.NoError(t, rows.Err())
	return l
}
