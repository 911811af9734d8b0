package demo

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// The numbers of products, customers and orders in the demo's shop workload. Orders beyond the
// limit are deleted, oldest first.
const (
	shopProducts  = 200
	shopCustomers = 900
	shopOrders    = 20_000
)

const shopNumbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?) "

type step struct {
	query string
	args  []any
}

// shopSchema creates and fills the tables. It is idempotent.
var shopSchema = []step{
	{query: "CREATE DATABASE IF NOT EXISTS demo_shop"},
	{query: "CREATE TABLE IF NOT EXISTS demo_shop.products (id INT PRIMARY KEY, name VARCHAR(40) NOT NULL, " +
		"price DECIMAL(8,2) NOT NULL, sold INT NOT NULL DEFAULT 0)"},
	{query: "CREATE TABLE IF NOT EXISTS demo_shop.customers (id INT PRIMARY KEY, email VARCHAR(60) NOT NULL, country CHAR(2) NOT NULL)"},
	{query: `CREATE TABLE IF NOT EXISTS demo_shop.orders (id BIGINT PRIMARY KEY AUTO_INCREMENT, customer INT NOT NULL, product INT NOT NULL,
		quantity INT NOT NULL, created DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP, KEY (customer))`},
	{"INSERT IGNORE INTO demo_shop.products (id, name, price) " + shopNumbers + "SELECT i, CONCAT('Product ', i), 4.99 + i MOD 50 FROM n",
		[]any{shopProducts}},
	{"INSERT IGNORE INTO demo_shop.customers " + shopNumbers +
		"SELECT i, CONCAT('customer', i, '@example.com'), ELT(1 + i MOD 4, 'CN', 'DE', 'US', 'BR') FROM n",
		[]any{shopCustomers}},
}

// startLoad starts a small shop workload, which runs until ctx ends. The wait group tracks the
// workload's goroutines. Each node gets clients that write and clients that read. Like an
// application, the clients continue after errors.
func startLoad(ctx context.Context, l Layout, wg *sync.WaitGroup) error {
	password, err := l.password()
	if err != nil {
		return err
	}
	admin, err := openPort(l.Addresses(1).RW, password, "")
	if err != nil {
		return err
	}
	defer admin.Close()
	for _, s := range shopSchema {
		if _, err := admin.ExecContext(ctx, s.query, s.args...); err != nil {
			return fmt.Errorf("create the workload's tables: %w", err)
		}
	}
	for i := 1; i <= l.Nodes; i++ {
		reads := cmp.Or(l.ListenAddresses(i).Split, l.Addresses(i).RO)
		for _, c := range []struct {
			addr  string
			pause time.Duration
			work  func() []step
		}{
			{l.Addresses(i).RW, 100 * time.Millisecond, placeOrder},
			{l.Addresses(i).RW, 20 * time.Second, deleteOldOrders},
			{reads, 100 * time.Millisecond, browse},
			{reads, 100 * time.Millisecond, browse}, // a second client, because each session reads from only one of the two followers
			{l.Addresses(i).RO, 5 * time.Second, report},
		} {
			wg.Go(func() { runClient(ctx, c.addr, password, c.pause, c.work) })
		}
	}
	return nil
}

func runClient(ctx context.Context, addr, password string, pause time.Duration, work func() []step) {
	db, err := openPort(addr, password, "demo_shop")
	if err != nil {
		return // cannot happen: the same settings were used to create the schema
	}
	defer db.Close()
	for retry.Sleep(ctx, rand.N(2*pause)) == nil {
		_ = transact(ctx, db, work()) // errors are expected, because the user may kill nodes
	}
}

// transact runs the given statements in one transaction. A single statement is run with autocommit.
func transact(ctx context.Context, db *sql.DB, steps []step) error {
	if len(steps) == 1 {
		_, err := db.ExecContext(ctx, steps[0].query, steps[0].args...)
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it fails after a commit
	for _, s := range steps {
		if _, err := tx.ExecContext(ctx, s.query, s.args...); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func placeOrder() []step {
	product, quantity := 1+rand.N(shopProducts), 1+rand.N(3)
	return []step{
		{"INSERT INTO orders (customer, product, quantity) VALUES (?, ?, ?)", []any{1 + rand.N(shopCustomers), product, quantity}},
		{"UPDATE products SET sold = sold + ? WHERE id = ?", []any{quantity, product}},
	}
}

func deleteOldOrders() []step {
	return []step{{"DELETE FROM orders WHERE id < (SELECT last FROM (SELECT MAX(id) - ? AS last FROM orders) o)", []any{shopOrders}}}
}

func browse() []step {
	if rand.N(3) == 0 {
		return []step{{"SELECT * FROM orders WHERE customer = ? ORDER BY id DESC LIMIT 10", []any{1 + rand.N(shopCustomers)}}}
	}
	return []step{{"SELECT name, price FROM products WHERE id = ?", []any{1 + rand.N(shopProducts)}}}
}

func report() []step {
	return []step{{query: `SELECT country, SUM(quantity * price) AS revenue FROM orders
		JOIN customers ON customers.id = customer JOIN products ON products.id = product GROUP BY country`}}
}

func openPort(addr, password, schema string) (*sql.DB, error) {
	c := mysql.NewConfig()
	c.Net = "tcp"
	c.Addr = addr
	c.User = clientUser
	c.Passwd = password
	c.DBName = schema
	c.InterpolateParams = true
	c.Logger = &mysql.NopLogger{}
	c.ReadTimeout = time.Minute
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return sql.OpenDB(connector), nil
}

// password reads the demo account's password from the client option file, which writeClient
// creates.
func (l Layout) password() (string, error) {
	b, err := os.ReadFile(l.ClientPath())
	if err != nil {
		return "", fmt.Errorf("read the demo's password: %w", err)
	}
	for line := range strings.Lines(string(b)) {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "password" {
			return strings.TrimSpace(value), nil
		}
	}
	return "", fmt.Errorf("%s has no password", l.ClientPath())
}
