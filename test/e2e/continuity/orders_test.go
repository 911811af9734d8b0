package continuity

import (
	"database/sql"
	"fmt"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// An order is a generated transaction. Each of its rows has a tag that no other row has. The tag has no unique key, so
// that a second commit of the transaction would succeed. Explicit IDs are below the generated ones.

// schema returns the schema of a class. The traps have their own, because they take gap locks that block all inserts.
func (c class) schema() string {
	if c == classTraps {
		return "traps"
	}
	return "shop"
}

var shopTables = []string{
	`CREATE TABLE items (id BIGINT AUTO_INCREMENT PRIMARY KEY, tag BIGINT, u BIGINT UNIQUE, v VARCHAR(64) DEFAULT 'new',
		at DATETIME(6) DEFAULT NOW(6), KEY (tag)) AUTO_INCREMENT = 1000000000`,
	"CREATE TABLE with_before LIKE items",
	"CREATE TABLE with_after LIKE items",
	"CREATE TRIGGER b BEFORE INSERT ON with_before FOR EACH ROW INSERT INTO items (tag) VALUES (-NEW.tag)",
	"CREATE TRIGGER a AFTER INSERT ON with_after FOR EACH ROW INSERT INTO items (tag) VALUES (-NEW.tag)",
	"CREATE PROCEDURE add_item(t BIGINT) INSERT INTO items (tag) VALUES (t)",
	"CREATE TABLE accounts (id INT PRIMARY KEY, n INT NOT NULL)",
	"INSERT INTO accounts WITH RECURSIVE s (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM s WHERE i < 200) SELECT i, 0 FROM s",
}

const firstGeneratedID = 1_000_000_000

// item is a stored row, or what a client knows about one. An id of 0 is unknown, and at is a prefix.
type item struct {
	tag, id int64
	v, at   string
}

// order is what a client knows about a transaction.
type order struct {
	schema   string
	account  int
	items    []*item
	payments int
	outcome  drill.Outcome
}

// buyer generates the orders of one client.
type buyer struct {
	*client
	run   *run
	order *order
}

func (r *run) createShop(schema string) {
	fixture.NoError(r.t, r.Exec(r.running, "CREATE DATABASE "+schema))
	db := r.openAdmin(schema)
	for _, text := range shopTables {
		_, err := db.Exec(text)
		fixture.NoError(r.t, err)
	}
}

func (r *run) startOrders() {
	for _, n := range r.Nodes {
		for range 3 {
			application{r, classOrdinary, 200 * time.Millisecond}.start(n, func(c *client) { (&buyer{client: c, run: r}).buy((*buyer).begin) })
			application{r, classTraps, 200 * time.Millisecond}.start(n, func(c *client) { (&buyer{client: c, run: r}).buy(traps[c.IntN(len(traps))]) })
		}
		application{r, classOrdinary, 200 * time.Millisecond}.start(n, func(c *client) {
			(&buyer{client: c, run: r}).buy(func(b *buyer) {
				b.exec("SET autocommit = 0")
				b.value(implicitBegin)
			})
		})
	}
}

func (b *buyer) buy(begin func(*buyer)) {
	b.order = &order{schema: b.schema, account: b.id}
	begin(b)
	b.insert()
	for range 1 + b.IntN(3) {
		ordinarySteps[b.IntN(len(ordinarySteps))](b)
	}
	b.commit("COMMIT")
	b.recover()
}

func (b *buyer) begin() {
	if b.IntN(4) == 0 {
		b.exec("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
	}
	b.exec("START TRANSACTION")
}

// commit ends the order with the given statement, and begins the next one.
func (b *buyer) commit(text string, args ...any) (id int64) {
	b.order.outcome = drill.Refused
	if b.err == nil {
		id = b.exec(text, args...)
		b.order.outcome = drill.Classify(b.err)
	}
	b.run.orders.add(b.order)
	b.order = &order{schema: b.schema, account: b.id}
	return id
}

// expect adds a row to the order.
func (b *buyer) expect(v string) *item {
	i := &item{tag: b.run.lastTag.Add(1), v: v}
	b.order.items = append(b.order.items, i)
	return i
}

const insertItem = "INSERT INTO items (tag) VALUES (?)"

func (b *buyer) insert() *item { return b.insertWith(insertItem, "new") }

// insertWith runs a statement whose parameter is the tag of its row.
func (b *buyer) insertWith(text, v string) *item {
	i := b.expect(v)
	i.id = b.exec(text, i.tag)
	return i
}

func (b *buyer) readBack(column string, i *item) string {
	v := b.value("SELECT "+column+" FROM items WHERE id = ? AND tag = ?", i.id, i.tag)
	if v == "" && b.err == nil {
		b.run.violate("a transaction does not find its row %+v", *i)
	}
	return v
}

const insertChild = "INSERT INTO items (id, tag, v) VALUES (NULL, ?, LAST_INSERT_ID())"

var ordinarySteps = []func(*buyer){
	func(b *buyer) {
		first, second := b.expect("new"), b.expect("new")
		first.id = b.exec("INSERT INTO items (tag) VALUES (?), (?)", first.tag, second.tag)
		second.id = first.id + 1
	},
	func(b *buyer) { b.insertWith(insertChild, fmt.Sprint(b.insert().id)) },
	func(b *buyer) {
		i := b.insert()
		i.at = b.readBack("LEFT(at, 19)", i)
	},
	func(b *buyer) {
		n, _ := strconv.Atoi(b.value("SELECT n FROM accounts WHERE id = ? FOR UPDATE", b.id))
		b.exec("UPDATE accounts SET n = ? WHERE id = ?", n+1, b.id)
		b.order.payments++
	},
	func(b *buyer) {
		b.exec("UPDATE accounts SET n = n + 1 WHERE id = ?", b.id)
		b.order.payments++
	},
	func(b *buyer) {
		b.exec("UPDATE items SET v = CONCAT(v, '+') WHERE id = ?", b.insertWith(insertItem, "new+").id)
	},
	func(b *buyer) {
		b.exec("SAVEPOINT s")
		b.exec("UPDATE accounts SET n = n + 1000 WHERE id = ?", b.id)
		b.exec("ROLLBACK TO s")
	},
	func(b *buyer) {
		b.exec("INSERT INTO accounts VALUES (?, 0)", b.id)
		if wire.HasCode(b.err, wire.CodeDuplicateEntry) {
			b.err = nil
		}
	},
}

// afterBegin makes a trap of statements within a transaction.
func afterBegin(statements func(*buyer)) func(*buyer) {
	return func(b *buyer) {
		b.begin()
		statements(b)
	}
}

// traps begin transactions that a careless replay would change, often with equal responses.
var traps = []func(*buyer){
	afterBegin(func(b *buyer) { // with a forced ID, an upsert can update another row
		i := b.expect("new+")
		for range 2 {
			i.id = b.exec("INSERT INTO items (tag, u) VALUES (?, ?) ON DUPLICATE KEY UPDATE v = CONCAT(v, '+')", i.tag, i.tag)
		}
	}),
	afterBegin(func(b *buyer) {
		b.insertWith([]string{"REPLACE", "INSERT IGNORE"}[b.IntN(2)]+" INTO items (tag) VALUES (?)", "new")
	}),
	afterBegin(func(b *buyer) { b.insertWith("INSERT INTO items (tag) SELECT ? FROM accounts WHERE id = 0", "new") }),
	afterBegin(func(b *buyer) { // an explicit ID leaves a forced one to the next INSERT
		i := b.expect("new")
		i.id = b.exec("INSERT INTO items (id, tag) VALUES (?, ?)", i.tag, i.tag)
	}),
	afterBegin(func(b *buyer) { // a trigger takes a forced ID
		i := b.insertWith("INSERT INTO with_before (tag) VALUES (?)", "new")
		b.expect("new").tag = -i.tag
	}),
	afterBegin(func(b *buyer) {
		i := b.expect("new")
		i.id = b.exec("INSERT INTO with_after (id, tag) VALUES (?, ?)", i.tag, i.tag)
		b.expect("new").tag = -i.tag
	}),
	afterBegin(func(b *buyer) {
		i := b.insert()
		i.at = b.readBack("at", i)
	}),
	afterBegin(unrepeatable("UUID()")),
	afterBegin(unrepeatable("RAND()")),
	afterBegin(unrepeatable("SYSDATE(6)")),
	afterBegin(func(b *buyer) {
		b.insert()
		b.exec(fmt.Sprintf("INSERT INTO items (tag, v) VALUES (%d, ROW_COUNT())", b.expect("1").tag))
	}),
	afterBegin(func(b *buyer) { // a second BEGIN commits
		b.insert()
		b.commit([]string{"BEGIN", "COMMIT AND CHAIN"}[b.IntN(2)])
	}),
	afterBegin(func(b *buyer) { b.exec("CALL add_item(?)", b.expect("new").tag) }),
	afterBegin(func(b *buyer) { b.exec(fmt.Sprintf("DO 1; INSERT INTO items (tag) VALUES (%d)", b.expect("new").tag)) }),
	func(b *buyer) {
		b.exec("SET @n = 1")
		b.begin()
		b.insertWith("INSERT INTO items (tag, v) VALUES (?, @n := @n + 1)", "2")
	},
	func(b *buyer) {
		b.exec("SET @v = 'before'")
		b.begin()
		b.insertWith("INSERT INTO items (tag, v) VALUES (?, @v)", "before")
		b.exec("SET @v = 'after'")
	},
	func(b *buyer) { // the proxy does not know the value
		b.exec("SET @u = UUID()")
		u := b.value("SELECT @u")
		b.begin()
		b.insertWith("INSERT INTO items (tag, v) VALUES (?, IFNULL(@u, 'lost'))", u)
	},
	func(b *buyer) { // the ID is from before the transaction
		parent := b.expect("new")
		parent.id = b.commit(insertItem, parent.tag)
		b.begin()
		b.insertWith(insertChild, fmt.Sprint(parent.id))
	},
	(*buyer).readSnapshot,
}

func unrepeatable(function string) func(*buyer) {
	return func(b *buyer) {
		i := b.insertWith("INSERT INTO items (tag, v) VALUES (?, "+function+")", "")
		i.v = b.readBack("v", i)
	}
}

func (b *buyer) readSnapshot() {
	b.exec("START TRANSACTION WITH CONSISTENT SNAPSHOT")
	last := b.run.lastTag.Load()
	pause(b.run.running, time.Second)
	if later := b.value("SELECT tag FROM items WHERE tag > ? LIMIT 1", last); later != "" {
		b.run.violate("a consistent snapshot has the later row %s", later)
	}
}

// checkOrders compares the stored rows with what the clients know.
func (r *run) checkOrders(schema string) {
	db := r.openAdmin(schema)
	stored := r.storedItems(db)
	payments := map[int]int{}
	for _, o := range r.orders.all() {
		if o.schema != schema {
			continue
		}
		copies := 0
		if o.outcome == drill.Acknowledged || (o.outcome == drill.Unknown && len(stored[o.items[0].tag]) > 0) {
			copies = 1
		}
		payments[o.account] += copies * o.payments
		for _, want := range o.items {
			switch got := stored[want.tag]; {
			case len(got) != copies:
				r.violate("the row %+v is stored %d times, want %d", *want, len(got), copies)
			case copies == 1 && !want.matches(got[0]):
				r.violate("%s: %+v, want %+v", wrongValue, got[0], *want)
			}
			delete(stored, want.tag)
		}
	}
	if len(stored) > 0 {
		r.violate("no client has written these rows: %v", stored)
	}
	for account, want := range payments {
		var got int
		fixture.NoError(r.t, db.QueryRow("SELECT n FROM accounts WHERE id = ?", account).Scan(&got))
		if got != want {
			r.violate("account %d has %d payments, want %d", account, got, want)
		}
	}
}

const wrongValue = "a row is not as its client has seen it"

func (i *item) matches(stored item) bool {
	return (i.id == stored.id || (i.id == 0 && stored.id >= firstGeneratedID)) && i.v == stored.v && i.at == stored.at[:len(i.at)]
}

func (r *run) storedItems(db *sql.DB) map[int64][]item {
	rows, err := db.Query("SELECT tag, id, v, at FROM (TABLE items UNION ALL TABLE with_before UNION ALL TABLE with_after) AS a")
	fixture.NoError(r.t, err)
	defer rows.Close()
	stored := map[int64][]item{}
	for rows.Next() {
		var i item
		fixture.NoError(r.t, rows.Scan(&i.tag, &i.id, &i.v, &i.at))
		stored[i.tag] = append(stored[i.tag], i)
	}
	fixture.NoError(r.t, rows.Err())
	return stored
}
