package tpcc

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
)

// condition is a consistency condition from clause 3.3.2 of the TPC-C specification. It is an SQL
// expression that must be true for every row of a join; NULL counts as a violation.
type condition struct {
	number int
	holds  string
}

// joins maps each SQL join to the consistency conditions that are checked on it. Conditions share
// joins so that the large tables are read only a few times.
func (s Scale) joins() map[string][]condition {
	return map[string][]condition{
		`warehouse
		LEFT JOIN (SELECT d_w_id w_id, SUM(d_ytd) ytd FROM district GROUP BY 1) d USING (w_id)
		LEFT JOIN (SELECT h_w_id w_id, SUM(h_amount) paid FROM history GROUP BY 1) h USING (w_id)`: {
			{1, "w_ytd = ytd"},
			{8, "w_ytd = paid"},
		},
		`district
		LEFT JOIN (SELECT o_w_id d_w_id, o_d_id d_id, MAX(o_id) last_order, COUNT(*) placed, SUM(o_ol_cnt) ordered ` +
			`FROM orders GROUP BY 1, 2) o USING (d_w_id, d_id)
		LEFT JOIN (SELECT no_w_id d_w_id, no_d_id d_id, MIN(no_o_id) first_new, MAX(no_o_id) last_new, COUNT(*) waiting ` +
			`FROM new_order GROUP BY 1, 2) n USING (d_w_id, d_id)
		LEFT JOIN (SELECT ol_w_id d_w_id, ol_d_id d_id, COUNT(*) line_count FROM order_line GROUP BY 1, 2) l USING (d_w_id, d_id)
		LEFT JOIN (SELECT h_w_id d_w_id, h_d_id d_id, SUM(h_amount) paid FROM history GROUP BY 1, 2) h USING (d_w_id, d_id)
		LEFT JOIN (SELECT c_w_id d_w_id, c_d_id d_id, SUM(c_delivery_cnt) deliveries FROM customer GROUP BY 1, 2) c USING (d_w_id, d_id)`: {
			{2, "d_next_o_id - 1 = last_order AND (waiting IS NULL OR last_new = last_order)"},
			{3, "waiting IS NULL OR last_new - first_new + 1 = waiting"},
			{4, "ordered = line_count"},
			{9, "d_ytd = paid"},
			// As the specification states it, consistency condition 11 holds only until the first
			// Delivery transaction. This version adds the number of deliveries, so that the
			// condition always holds.
			{11, fmt.Sprintf("placed - COALESCE(waiting, 0) = %d + deliveries", s.delivered())},
		},
		`orders
		LEFT JOIN new_order ON no_w_id = o_w_id AND no_d_id = o_d_id AND no_o_id = o_id
		LEFT JOIN (SELECT ol_w_id o_w_id, ol_d_id o_d_id, ol_o_id o_id, COUNT(*) line_count, COUNT(ol_delivery_d) delivered
			FROM order_line GROUP BY 1, 2, 3) l USING (o_w_id, o_d_id, o_id)`: {
			{5, "(o_carrier_id IS NULL) = (no_o_id IS NOT NULL)"},
			{6, "o_ol_cnt = line_count"},
			{7, "delivered = IF(o_carrier_id IS NULL, 0, line_count)"},
		},
		`customer
		LEFT JOIN (SELECT o_w_id c_w_id, o_d_id c_d_id, o_c_id c_id, SUM(ol_amount) owed
			FROM order_line STRAIGHT_JOIN orders ON o_w_id = ol_w_id AND o_d_id = ol_d_id AND o_id = ol_o_id
			WHERE ol_delivery_d IS NOT NULL AND ol_amount <> 0 GROUP BY 1, 2, 3) l USING (c_w_id, c_d_id, c_id)
		LEFT JOIN (SELECT h_c_w_id c_w_id, h_c_d_id c_d_id, h_c_id c_id, SUM(h_amount) paid FROM history GROUP BY 1, 2, 3) h USING (c_w_id, c_d_id, c_id)`: {
			{10, "c_balance = COALESCE(owed, 0) - paid"},
			{12, "c_balance + c_ytd_payment = COALESCE(owed, 0)"},
		},
	}
}

// Check verifies the twelve consistency conditions of clause 3.3.2, and that the database contains
// exactly the acknowledged orders and payments of all runs. No transactions may be running.
func Check(ctx context.Context, db *sql.DB, scale Scale, acknowledged Counts) error {
	var errs []error
	for join, conditions := range scale.joins() {
		errs = append(errs, checkJoin(ctx, db, join, conditions))
	}
	var found Counts
	initial := scale.Warehouses * districts * scale.Customers
	err := db.QueryRowContext(ctx, "SELECT (SELECT COUNT(*) FROM orders) - ?, (SELECT COUNT(*) FROM history) - ?",
		initial, initial).Scan(&found.NewOrders, &found.Payments)
	if err != nil {
		errs = append(errs, fmt.Errorf("count orders and payments: %w", err))
	} else if found != acknowledged {
		errs = append(errs, fmt.Errorf("the database has %+v, but %+v were acknowledged", found, acknowledged))
	}
	return errors.Join(errs...)
}

func checkJoin(ctx context.Context, db *sql.DB, join string, conditions []condition) error {
	violations := make([]int, len(conditions))
	var columns []string
	var dest []any
	for i, c := range conditions {
		columns, dest = append(columns, "SUM(("+c.holds+") IS NOT TRUE)"), append(dest, &violations[i])
	}
	if err := db.QueryRowContext(ctx, "SELECT "+strings.Join(columns, ", ")+" FROM "+join).Scan(dest...); err != nil {
		return fmt.Errorf("check consistency conditions: %w", err)
	}
	var errs []error
	for i, c := range conditions {
		if violations[i] > 0 {
			errs = append(errs, fmt.Errorf("consistency condition %d is violated by %d rows: %s", c.number, violations[i], c.holds))
		}
	}
	return errors.Join(errs...)
}
