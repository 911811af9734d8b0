package tpcc

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// WHERE clauses that select a row by its primary key.
const (
	ofDistrict = " WHERE d_w_id = ? AND d_id = ?"
	ofCustomer = " WHERE c_w_id = ? AND c_d_id = ? AND c_id = ?"
	ofOrder    = " WHERE o_w_id = ? AND o_d_id = ? AND o_id = ?"
	ofLines    = " WHERE ol_w_id = ? AND ol_d_id = ? AND ol_o_id = ?"
)

func (t *Terminal) district() int { return t.between(1, districts) }

func (t *Terminal) customerID() int { return t.skewed(1023, customerShift, 1, t.Customers) }

// otherWarehouse returns a random warehouse other than w. If there is only one warehouse, it
// returns w.
func (t *Terminal) otherWarehouse(w int) int {
	if t.Warehouses == 1 {
		return w
	}
	return (w+t.IntN(t.Warehouses-1))%t.Warehouses + 1
}

// findCustomer returns the ID of a random customer. In 40% of the calls, it picks an ID directly.
// Otherwise it picks a last name, sorts the customers with that name by first name, and returns the
// middle one.
func (t *Terminal) findCustomer(ctx context.Context, w, d int) int {
	if t.percent(40) {
		return t.customerID()
	}
	var id int
	var ids []int
	name := lastName(t.skewed(255, runNameShift, 0, t.lastNames()-1))
	t.each(ctx, "SELECT c_id FROM customer WHERE c_w_id = ? AND c_d_id = ? AND c_last = ? ORDER BY c_first",
		[]any{w, d, name}, []any{&id}, func() { ids = append(ids, id) })
	if len(ids) == 0 {
		return 0 // no customer has ID 0, so the caller's next statement fails
	}
	return ids[(len(ids)-1)/2]
}

// newOrder implements the New-Order transaction (clause 2.4). It uses one statement to read all
// items, and one to insert all order lines. It locks stock rows in key order, which avoids
// deadlocks.
func (t *Terminal) newOrder(ctx context.Context, w int) {
	d, c := t.district(), t.customerID()
	items, suppliers := t.chooseItems(w)
	var o int
	t.one(ctx, "SELECT c_discount, c_last, c_credit, w_tax FROM customer JOIN warehouse ON w_id = c_w_id"+ofCustomer, []any{w, d, c})
	t.one(ctx, "SELECT d_next_o_id, d_tax FROM district"+ofDistrict+" FOR UPDATE", []any{w, d}, &o)
	t.exec(ctx, "UPDATE district SET d_next_o_id = d_next_o_id + 1"+ofDistrict, w, d)
	t.exec(ctx, "INSERT INTO orders VALUES (?, ?, ?, ?, NOW(), NULL, ?, ?)", w, d, o, c, len(items), len(suppliers[w]) == len(items))
	t.exec(ctx, "INSERT INTO new_order VALUES (?, ?, ?)", w, d, o)

	var item int
	var price float64
	prices := map[int]float64{}
	t.each(ctx, "SELECT i_id, i_price, i_name, i_data FROM item WHERE i_id IN "+placeholders(len(items)), items,
		[]any{&item, &price}, func() { prices[item] = price })
	var lines [][]any
	for _, supplier := range slices.Sorted(maps.Keys(suppliers)) {
		for _, s := range t.lockStock(ctx, supplier, d, suppliers[supplier]) {
			quantity := t.between(1, 10)
			left := s.quantity - quantity
			if left < 10 {
				left += 91
			}
			t.exec(ctx, "UPDATE stock SET s_quantity = ?, s_ytd = s_ytd + ?, s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + ? "+
				"WHERE s_w_id = ? AND s_i_id = ?",
				left, quantity, supplier != w, supplier, s.item)
			lines = append(lines, []any{w, d, o, len(lines) + 1, s.item, supplier, nil, quantity,
				fmt.Sprintf("%.2f", float64(quantity)*prices[s.item]), s.info})
		}
	}
	if t.err != nil {
		return
	}
	query, args := insert("order_line", lines)
	t.exec(ctx, query, args...)
	if t.err == nil && len(prices) < len(items) {
		t.err = errUnusedItem
	}
}

// chooseItems picks the distinct items of an order. It returns them both as a list and grouped by
// supplying warehouse.
func (t *Terminal) chooseItems(w int) (items []any, suppliers map[int][]any) {
	suppliers = map[int][]any{}
	for count, invalid := t.between(5, 15), t.percent(1); len(items) < count; {
		item, supplier := t.skewed(8191, itemShift, 1, t.Items), w
		if invalid && len(items) == count-1 {
			item = 0
		}
		if t.percent(1) {
			supplier = t.otherWarehouse(w)
		}
		if !slices.Contains(items, any(item)) {
			items, suppliers[supplier] = append(items, item), append(suppliers[supplier], item)
		}
	}
	return items, suppliers
}

type stock struct {
	item, quantity int
	info           string
}

func (t *Terminal) lockStock(ctx context.Context, supplier, d int, items []any) (list []stock) {
	var s stock
	query := fmt.Sprintf("SELECT s_i_id, s_quantity, s_dist_%02d, s_data FROM stock WHERE s_w_id = ? AND s_i_id IN %s FOR UPDATE", d, placeholders(len(items)))
	t.each(ctx, query, append([]any{supplier}, items...), []any{&s.item, &s.quantity, &s.info}, func() { list = append(list, s) })
	return list
}

// payment implements the Payment transaction (clause 2.5).
func (t *Terminal) payment(ctx context.Context, w int) {
	d, amount := t.district(), fmt.Sprintf("%.2f", t.decimal(100, 500_000, 100))
	cw, cd := w, d
	if t.percent(15) {
		cw, cd = t.otherWarehouse(w), t.district()
	}
	c := t.findCustomer(ctx, cw, cd)
	var warehouse, district, credit string
	t.exec(ctx, "UPDATE warehouse SET w_ytd = w_ytd + "+amount+" WHERE w_id = ?", w)
	t.one(ctx, "SELECT w_name, w_street_1, w_street_2, w_city, w_state, w_zip FROM warehouse WHERE w_id = ?", []any{w}, &warehouse)
	t.exec(ctx, "UPDATE district SET d_ytd = d_ytd + "+amount+ofDistrict, w, d)
	t.one(ctx, "SELECT d_name, d_street_1, d_street_2, d_city, d_state, d_zip FROM district"+ofDistrict, []any{w, d}, &district)
	t.one(ctx, `SELECT c_credit, c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone, c_since,
		c_credit_lim, c_discount, c_balance FROM customer`+ofCustomer+" FOR UPDATE", []any{cw, cd, c}, &credit)
	update := "UPDATE customer SET c_balance = c_balance - " + amount + ", c_ytd_payment = c_ytd_payment + " + amount + ", c_payment_cnt = c_payment_cnt + 1"
	if credit == "BC" {
		update += fmt.Sprintf(", c_data = LEFT(CONCAT('%d %d %d %d %d %s ', c_data), 500)", c, cd, cw, d, w, amount)
	}
	t.exec(ctx, update+ofCustomer, cw, cd, c)
	t.exec(ctx, "INSERT INTO history VALUES (NULL, ?, ?, ?, ?, ?, NOW(), ?, ?)", cw, cd, c, w, d, amount, warehouse+"    "+district)
}

// orderStatus implements the Order-Status transaction (clause 2.6).
func (t *Terminal) orderStatus(ctx context.Context, w int) {
	d := t.district()
	c := t.findCustomer(ctx, w, d)
	var o int
	t.one(ctx, "SELECT c_balance, c_first, c_middle, c_last FROM customer"+ofCustomer, []any{w, d, c})
	t.one(ctx, `SELECT o_id, o_entry_d, o_carrier_id FROM orders FORCE INDEX (by_customer)
		WHERE o_w_id = ? AND o_d_id = ? AND o_c_id = ? ORDER BY o_id DESC LIMIT 1`, []any{w, d, c}, &o)
	t.each(ctx, "SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM order_line"+ofLines, []any{w, d, o}, nil, nil)
}

// delivery implements the Delivery transaction (clause 2.7). It uses only locking reads, which see
// the latest rows. A plain read could use a snapshot from before the order was placed, and so miss
// the order.
func (t *Terminal) delivery(ctx context.Context, w int) {
	carrier := t.between(1, 10)
	for d := 1; d <= districts; d++ {
		var o, c int
		var amount string
		if t.each(ctx, "SELECT no_o_id FROM new_order WHERE no_w_id = ? AND no_d_id = ? ORDER BY no_o_id LIMIT 1 FOR UPDATE",
			[]any{w, d}, []any{&o}, nil) == 0 {
			continue
		}
		t.exec(ctx, "DELETE FROM new_order WHERE no_w_id = ? AND no_d_id = ? AND no_o_id = ?", w, d, o)
		t.one(ctx, "SELECT o_c_id FROM orders"+ofOrder+" FOR UPDATE", []any{w, d, o}, &c)
		t.exec(ctx, "UPDATE orders SET o_carrier_id = ?"+ofOrder, carrier, w, d, o)
		t.exec(ctx, "UPDATE order_line SET ol_delivery_d = NOW()"+ofLines, w, d, o)
		t.one(ctx, "SELECT SUM(ol_amount) FROM order_line"+ofLines+" FOR UPDATE", []any{w, d, o}, &amount)
		t.exec(ctx, "UPDATE customer SET c_balance = c_balance + "+amount+", c_delivery_cnt = c_delivery_cnt + 1"+ofCustomer, w, d, c)
	}
}

// stockLevel implements the Stock-Level transaction (clause 2.8).
func (t *Terminal) stockLevel(ctx context.Context, w int) {
	d := t.district()
	var next int
	t.one(ctx, "SELECT d_next_o_id FROM district"+ofDistrict, []any{w, d}, &next)
	t.one(ctx, `SELECT COUNT(DISTINCT s_i_id) FROM order_line STRAIGHT_JOIN stock ON s_w_id = ol_w_id AND s_i_id = ol_i_id
		WHERE ol_w_id = ? AND ol_d_id = ? AND ol_o_id BETWEEN ? AND ? AND s_quantity < ?`, []any{w, d, next - 20, next - 1, t.between(10, 20)})
}
