package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Parameters of the bank workload.
const (
	bankSchema     = "bank"
	accounts       = 12
	initialBalance = 1000
	bankTotal      = accounts * initialBalance
	bankPause      = 30 * time.Millisecond
	auditPause     = 60 * time.Millisecond
)

// bank transfers money between accounts, and records each transfer in a ledger in the same
// transaction. Auditors sum all accounts on every port, including the read-only and splitting ports.
type bank struct {
	*clientGroup
	env    Env
	random *rand.Rand
	next   atomic.Int64

	mu         sync.Mutex
	transfers  map[int64]Outcome
	audits     int
	violations []string
}

func startBank(ctx context.Context, s Env) (Load, error) {
	statements := []string{
		"CREATE DATABASE IF NOT EXISTS " + bankSchema,
		"CREATE TABLE IF NOT EXISTS bank.accounts (id INT PRIMARY KEY, balance BIGINT NOT NULL)",
		"CREATE TABLE IF NOT EXISTS bank.book (id BIGINT PRIMARY KEY, source INT NOT NULL, target INT NOT NULL, amount BIGINT NOT NULL)",
	}
	values := ""
	for i := range accounts {
		if i > 0 {
			values += ", "
		}
		values += fmt.Sprintf("(%d, %d)", i, initialBalance)
	}
	if err := prepare(ctx, s.Target, append(statements, "INSERT IGNORE INTO bank.accounts VALUES "+values)...); err != nil {
		return nil, err
	}
	b := &bank{clientGroup: newClientGroup(ctx), env: s, random: s.random("bank"), transfers: map[int64]Outcome{}}
	for _, p := range s.Target.Ports() {
		for range 2 {
			if err := b.client(s, p.RW, bankSchema, bankPause, b.transfer); err != nil {
				return nil, err
			}
		}
		for _, addr := range []string{p.RW, p.RO} {
			if err := b.startChecker(p.Node, addr, sumAtOnce); err != nil {
				return nil, err
			}
		}
		if p.Split != "" {
			if err := b.startChecker(p.Node, p.Split, sumInTransaction); err != nil {
				return nil, err
			}
		}
	}
	return b, nil
}

// transfer runs one transfer.
func (b *bank) transfer(conn *sql.Conn) error {
	id, from := b.next.Add(1), b.random.IntN(accounts)
	to, amount := (from+1+b.random.IntN(accounts-1))%accounts, 1+b.random.IntN(50)
	begin := b.env.Rec.Now()
	o, err := transaction(conn, func(ctx context.Context) error {
		for _, q := range []string{
			fmt.Sprintf("UPDATE accounts SET balance = balance - %d WHERE id = %d", amount, from),
			fmt.Sprintf("INSERT INTO book VALUES (%d, %d, %d, %d)", id, from, to, amount),
			fmt.Sprintf("UPDATE accounts SET balance = balance + %d WHERE id = %d", amount, to),
		} {
			if _, err := conn.ExecContext(ctx, q); err != nil {
				return err
			}
		}
		return nil
	})
	b.env.Rec.Write("bank", begin, b.env.Rec.Now(), o,
		map[string]int64{"id": id, "from": int64(from), "to": int64(to), "amount": int64(amount)}, err)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.transfers[id] = o
	return err
}

// summation returns the number of accounts and the sum of their balances.
type summation func(context.Context, *sql.Conn) (n, total int64, err error)

const sumQuery = "SELECT COUNT(*), COALESCE(SUM(balance), 0) FROM accounts"

func sumAtOnce(ctx context.Context, conn *sql.Conn) (n, total int64, err error) {
	err = conn.QueryRowContext(ctx, sumQuery).Scan(&n, &total)
	return n, total, err
}

// sumInTransaction uses two statements of a read-only transaction. The total is correct only if
// both read the same snapshot.
func sumInTransaction(ctx context.Context, conn *sql.Conn) (n, total int64, err error) {
	if _, err := conn.ExecContext(ctx, "START TRANSACTION READ ONLY"); err != nil {
		return 0, 0, err
	}
	defer endReadOnly(ctx, conn)
	for half := range 2 {
		var count, sum int64
		if err := conn.QueryRowContext(ctx, fmt.Sprintf("%s WHERE id %% 2 = %d", sumQuery, half)).Scan(&count, &sum); err != nil {
			return 0, 0, err
		}
		n, total = n+count, total+sum
	}
	return n, total, nil
}

func (b *bank) startChecker(node int, addr string, sum summation) error {
	where := fmt.Sprintf("node %d, %s", node, addr)
	return b.client(b.env, addr, bankSchema, auditPause, func(conn *sql.Conn) error { return b.audit(conn, where, sum) })
}

// audit sums the balances of all accounts, and records a violation if the total is wrong.
func (b *bank) audit(conn *sql.Conn, where string, sum summation) error {
	ctx, cancel := context.WithTimeout(context.Background(), registerTimeout)
	defer cancel()
	begin := b.env.Rec.Now()
	n, total, err := sum(ctx, conn)
	if err != nil {
		return err
	}
	b.env.Rec.Read("bank", begin, b.env.Rec.Now(), map[string]any{"port": where, "total": total})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.audits++
	// An empty table is not a violation, because a follower may not have the accounts yet.
	if n != 0 && (n != accounts || total != bankTotal) && len(b.violations) < 20 {
		b.violations = append(b.violations, fmt.Sprintf("%s, %v into the drill: %d accounts hold a total of %d, want %d accounts with %d",
			where, time.Duration(begin).Round(time.Millisecond), n, total, accounts, bankTotal))
	}
	return nil
}

// Check verifies that every node's ledger has every acknowledged transfer, and that the balances
// match the ledger.
func (b *bank) Check(ctx context.Context) (Finding, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	violations := b.violations
	for _, p := range b.env.Target.Ports() {
		w, err := b.checkNode(ctx, p)
		if err != nil {
			return Finding{}, fmt.Errorf("read bank of node %d: %w", p.Node, err)
		}
		violations = append(violations, w...)
	}
	n := map[Outcome]int{}
	for _, o := range b.transfers {
		n[o]++
	}
	facts := fmt.Sprintf("%d transfers acknowledged, %d refused, %d unknown; %d audits", n[Acknowledged], n[Refused], n[Unknown], b.audits)
	return Finding{Load: "bank", Acked: n[Acknowledged] + b.audits, Summary: facts, Violations: violations}, nil
}

func (b *bank) checkNode(ctx context.Context, p Ports) ([]string, error) {
	db, err := b.env.Target.Open(p.RO, bankSchema)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	balance, err := pairs(ctx, db, "SELECT id, balance FROM accounts")
	if err != nil {
		return nil, err
	}
	rows, err := db.QueryContext(ctx, "SELECT id, source, target, amount FROM book")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	want := map[int64]int64{}
	for i := range int64(accounts) {
		want[i] = initialBalance
	}
	present := map[int64]bool{}
	for rows.Next() {
		var id, from, to, amount int64
		if err := rows.Scan(&id, &from, &to, &amount); err != nil {
			return nil, err
		}
		present[id] = true
		want[from] -= amount
		want[to] += amount
	}
	return append(checkSet(p.Node, "transfers", b.transfers, present), checkBalances(p.Node, balance, want)...), rows.Err()
}

func checkBalances(node int, got, want map[int64]int64) []string {
	var violations []string
	for id, w := range want {
		if got[id] != w {
			violations = append(violations, fmt.Sprintf("node %d: account %d has the balance %d, but the ledger gives %d", node, id, got[id], w))
		}
	}
	return violations
}

// pairs runs a query with two integer columns, and returns its rows as a map.
func pairs(ctx context.Context, db *sql.DB, q string) (map[int64]int64, error) {
	rows, err := db.QueryContext(ctx, q)
	if err != nil {
		return nil, err
	}
	return scanPairs(rows)
}

// scanPairs reads rows with two integer columns into a map, and closes them.
func scanPairs(rows *sql.Rows) (map[int64]int64, error) {
	defer rows.Close()
	m := map[int64]int64{}
	for rows.Next() {
		var k, v int64
		if err := rows.Scan(&k, &v); err != nil {
			return nil, err
		}
		m[k] = v
	}
	return m, errors.Join(rows.Err(), rows.Close())
}
