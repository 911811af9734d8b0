package libraries

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	// orderPace keeps a pool's connections so busy that HikariCP does not check them.
	orderPace       = 100 * time.Millisecond
	customersPerApp = 4
)

// answer is a service's response. Its status is 0 if there was none.
type answer struct {
	status int
	body   string
}

// The answers to an order that is stored.
var (
	stored        = answer{http.StatusCreated, "stored"}
	alreadyStored = answer{http.StatusOK, "already stored"}
)

// request uses a new connection, on which Go's client never repeats a request.
func (p *project) request(ctx context.Context, method, path string) answer {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+p.address+path, nil)
	if err != nil {
		return answer{body: err.Error()}
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return answer{body: err.Error()}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 300))
	if err != nil {
		return answer{body: err.Error()}
	}
	return answer{response.StatusCode, strings.TrimSpace(string(body))}
}

func (p *project) place(ctx context.Context, item int, id string) answer {
	return p.request(ctx, http.MethodPut, fmt.Sprintf("/items/%d/orders/%s", item, id))
}

func (p *project) count(ctx context.Context, item int) (int, error) {
	got := p.request(ctx, http.MethodGet, fmt.Sprintf("/items/%d/orders", item))
	if got.status != http.StatusOK {
		return 0, fmt.Errorf("%s: count the orders: %v", p.name, got)
	}
	return strconv.Atoi(got.body)
}

// customer is the only one who orders an item, and therefore knows how many orders the item must have.
type customer struct {
	*project
	item     int
	orders   atomic.Int64 // the number of acknowledged orders
	unsure   bool         // an attempt of the next order has had an unknown outcome
	failures []answer     // since the last check
}

// newCustomers adds an item for each customer. The page itself has added item 1.
func newCustomers(t *testing.T, p *project) (customers []*customer) {
	for item := 2; item < 2+customersPerApp; item++ {
		fixture.NoError(t, p.cluster.Exec(t.Context(), fmt.Sprintf("INSERT INTO %s.items (id, sold) VALUES (%d, 0)", p.database, item)))
		customers = append(customers, &customer{project: p, item: item})
	}
	return customers
}

// order sends the next order once, and then counts the orders. After a failure, the next call repeats the same order.
func (c *customer) order(t *testing.T) {
	number := c.orders.Load() + 1
	got := c.place(t.Context(), c.item, fmt.Sprintf("%d-%d", c.item, number))
	if got != stored && got != alreadyStored {
		c.failures = append(c.failures, got)
		c.unsure = c.unsure || got != rolledBack
		return
	}
	if got == alreadyStored && !c.unsure {
		t.Errorf("%s: order %d of item %d was stored before an attempt could have committed", c.name, number, c.item)
	}
	c.unsure = false
	c.orders.Store(number)

	got = c.request(t.Context(), http.MethodGet, fmt.Sprintf("/items/%d/orders", c.item))
	if got.status != http.StatusOK {
		c.failures = append(c.failures, got)
	} else if got.body != strconv.FormatInt(number, 10) {
		t.Errorf("%s: item %d has %s orders after %d were acknowledged", c.name, c.item, got.body, number)
	}
}

// orderDuring lets all customers order before, during and after an event.
func orderDuring(t *testing.T, customers []*customer, event func()) {
	done := make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(done)
	for _, c := range customers {
		running.Go(func() {
			for pace := time.Tick(orderPace); ; {
				select {
				case <-done:
					return
				case <-pace:
					c.order(t)
				}
			}
		})
	}
	awaitOrders(t, customers)
	event()
	awaitOrders(t, customers)
}

// awaitOrders waits until each customer has placed ten more orders.
func awaitOrders(t *testing.T, customers []*customer) {
	goals := map[*customer]int64{}
	for _, c := range customers {
		goals[c] = c.orders.Load() + 10
	}
	for c, goal := range goals {
		testenv.Eventually(t, "more orders through "+c.name, func() bool { return c.orders.Load() >= goal })
	}
}

// checkRows compares the master's rows with the acknowledged orders. It first settles an order whose outcome is unknown.
func (c *customer) checkRows(t *testing.T) {
	if c.unsure {
		c.order(t)
	}
	query := fmt.Sprintf(`SELECT CONCAT_WS(' ', COUNT(*), MAX(CAST(SUBSTRING_INDEX(id, '-', -1) AS UNSIGNED)),
		(SELECT sold FROM %[1]s.items WHERE id = %[2]d)) FROM %[1]s.orders WHERE item_id = %[2]d`, c.database, c.item)
	master := fixture.Master(t, c.cluster, fixture.Timeout(t, time.Minute))
	if err := fixture.CheckValue(c.cluster, master, query, fmt.Sprintf("%[1]d %[1]d %[1]d", c.orders.Load())); err != nil {
		t.Errorf("%s: the number of orders, the last order and the sales: %v", c.name, err)
	}
}
