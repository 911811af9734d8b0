package recovery

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	// openOrders is the number of recent orders and users that the application keeps, besides those with ID 0.
	openOrders = 10
	// orderPace is the pause between the application's transactions.
	orderPace = 50 * time.Millisecond
)

// legacyColumn is a definition that old applications have, and a value of it as the server prints it.
type legacyColumn struct{ definition, value string }

var legacyColumns = []legacyColumn{
	{"DATETIME NOT NULL DEFAULT '0000-00-00 00:00:00'", "0000-00-00 00:00:00"},
	{"DATE NOT NULL DEFAULT '2001-00-00'", "1999-02-00"},
	{"VARCHAR(9) CHARACTER SET latin1 DEFAULT 'é'", "déjà"},
	{"TEXT CHARACTER SET utf8mb3", "订单"},
	{"INT(5) UNSIGNED ZEROFILL", "00042"},
	{"FLOAT(7,2)", "19.90"},
	{"ENUM('a', 'b') NOT NULL", ""},
}

// shopState is the model of the application's data at a point in time.
type shopState struct {
	at      time.Time
	orders  int // the number of committed transactions, which determines the orders and users
	payouts [4]int
	legacy  string
}

// shop is an application with the databases shop and login. It records its state after each transaction.
type shop struct {
	db atomic.Pointer[sql.DB]

	mu       sync.Mutex
	now      shopState
	states   []shopState
	changing bool // the operator is changing the payouts, so the state is unknown
}

func (h *history) createShop() {
	a, b := pick(h, legacyColumns), pick(h, legacyColumns)
	conn, err := h.db.Conn(h.ctx)
	fixture.NoError(h.T, err)
	defer conn.Close()
	for _, q := range []string{
		"SET sql_mode = ''", "CREATE DATABASE login", "CREATE DATABASE shop CHARACTER SET " + pick(h, []string{"latin1", "utf8mb3", "utf8mb4"}),
		"CREATE TABLE login.users (id INT PRIMARY KEY)",
		"CREATE TABLE login.totals (id INT PRIMARY KEY, orders INT)",
		"CREATE TABLE shop.orders (id INT PRIMARY KEY, user INT, FOREIGN KEY (user) REFERENCES login.users (id) ON DELETE " +
			pick(h, []string{"RESTRICT", "CASCADE", "SET NULL"}) + ")",
		"CREATE TABLE shop.payouts (id INT PRIMARY KEY, amount INT, o INT DEFAULT 0, FOREIGN KEY (o) REFERENCES shop.orders (id))",
		fmt.Sprintf("CREATE TABLE shop.legacy (id INT %s, a %s, b %s) ROW_FORMAT = %s",
			pick(h, []string{"", "UNIQUE", "PRIMARY KEY"}), a.definition, b.definition, pick(h, []string{"REDUNDANT", "COMPACT", "COMPRESSED"})),
		"INSERT login.users VALUES (0)", "INSERT login.totals VALUES (0, 0)", "INSERT shop.orders VALUES (0, 0)",
		"INSERT shop.payouts (id, amount) VALUES (0, 1), (1, 2), (2, 3), (3, 4)",
		fmt.Sprintf("INSERT shop.legacy VALUES (1, '%s', '%s')", a.value, b.value),
		"CREATE TRIGGER shop.counted AFTER INSERT ON shop.orders FOR EACH ROW UPDATE login.totals SET orders = orders + 1",
		"CREATE VIEW shop.customers AS SELECT id FROM login.users",
	} {
		if _, err := conn.ExecContext(h.ctx, q); err != nil {
			h.Fatalf("%s: %v", q, err)
		}
	}
	h.app.now = shopState{payouts: [4]int{1, 2, 3, 4}, legacy: a.value + "/" + b.value}
}

// start runs the application until the returned function is called.
func (s *shop) start(t *testing.T, ctx context.Context) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() {
		for n := 1; retry.Sleep(running, orderPace) == nil; n++ {
			limited, end := context.WithTimeout(ctx, time.Minute)
			err := drill.Eventually(limited, func() error { return s.order(limited, n) })
			end()
			if err != nil {
				t.Errorf("order %d: %v", n, err)
				return
			}
			s.record(n)
		}
	})
	stop = func() {
		cancel()
		done.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// order commits transaction n, unless an attempt with an unknown outcome has done so.
func (s *shop) order(ctx context.Context, n int) error {
	tx, err := s.db.Load().BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var committed int
	if err := tx.QueryRowContext(ctx, "SELECT orders FROM login.totals FOR UPDATE").Scan(&committed); err != nil || committed == n {
		return err
	}
	for _, q := range []string{
		fmt.Sprintf("INSERT login.users VALUES (%d)", n), fmt.Sprintf("INSERT shop.orders VALUES (%d, %[1]d)", n),
		fmt.Sprint("DELETE FROM shop.orders WHERE id > 0 AND id = ", n-openOrders), fmt.Sprint("DELETE FROM login.users WHERE id > 0 AND id = ", n-openOrders),
	} {
		if _, err := tx.ExecContext(ctx, q); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func (s *shop) record(orders int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.at, s.now.orders = time.Now().Truncate(time.Microsecond), orders
	if !s.changing {
		s.states = append(s.states, s.now)
	}
}

func (s *shop) recorded() []shopState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clip(s.states)
}

// changePayout calls a function whose net effect must be to set the amount of one payout.
func (s *shop) changePayout(id, amount int, change func()) {
	s.mu.Lock()
	s.changing = true
	s.mu.Unlock()
	change()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.payouts[id], s.changing = amount, false
}

// check compares a database with the state. For the database shop itself, it also compares login.
func (s shopState) check(t *testing.T, db *sql.DB, schema string) {
	t.Helper()
	ids := []int{0}
	for id := max(1, s.orders-openOrders+1); id <= s.orders; id++ {
		ids = append(ids, id)
	}
	compare := func(table, expression string, want any) {
		t.Helper()
		var got string
		err := db.QueryRowContext(t.Context(), "SELECT GROUP_CONCAT("+expression+" ORDER BY id SEPARATOR ' ') FROM "+table).Scan(&got)
		if err != nil || got != strings.Trim(fmt.Sprint(want), "[]") {
			t.Errorf("%s of %s is %q, want %v: %v", expression, table, got, want, err)
		}
	}
	compare(schema+".orders", "id", ids)
	compare(schema+".orders", "user", ids)
	compare(schema+".payouts", "amount", s.payouts)
	compare(schema+".legacy", "CONVERT(a USING utf8mb4), '/', CONVERT(b USING utf8mb4)", s.legacy)
	if schema == "shop" {
		compare("shop.customers", "id", ids)
		compare("login.totals", "orders", s.orders)
	}
}

// checkCopiesAreIndependent changes the restored copies and the live data, and compares the other side.
func (h *history) checkCopiesAreIndependent() {
	for name := range h.copies {
		h.exec("INSERT "+name+".orders VALUES (-1, 0)", "DELETE FROM "+name+".orders WHERE id = -1")
	}
	h.app.now.check(h.T, h.db, "shop")
	h.exec("DELETE FROM shop.payouts", "DELETE FROM shop.orders", "DELETE FROM login.users")
	for name, state := range h.copies {
		state.check(h.T, h.db, name)
	}
}
