package tpcc

import (
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// The consistency conditions must hold after concurrent transactions on an unmodified MySQL server.
// Check must also detect a deliberate violation of each condition.
func TestTPCCConsistencyConditions(t *testing.T) {
	testenv.OnlyFull(t)
	ctx, seed := t.Context(), testenv.Seed(t, 1)
	server := mysqltest.Start(t, mysqltest.Options{})
	server.Exec(t, "CREATE DATABASE tpcc")
	db, err := sql.Open("mysql", "root@unix("+server.Socket+")/tpcc?interpolateParams=true")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	scale := Scale{Warehouses: 2, Items: 300, Customers: 30}
	if err := Load(ctx, db, scale, seed); err != nil {
		t.Fatal(err)
	}
	var started atomic.Int32
	const transactions = 400
	result, err := Run(ctx, db, scale, 4, seed, func() bool { return started.Add(1) <= transactions })
	if err != nil || len(result.Latencies) != transactions || result.NewOrders == 0 || result.Payments == 0 {
		t.Fatalf("%d transactions, %+v: %v", len(result.Latencies), result.Counts, err)
	}
	if err := Check(ctx, db, scale, result.Counts); err != nil {
		t.Fatal(err)
	}
	if err := Check(ctx, db, scale, Counts{result.NewOrders + 1, result.Payments}); err == nil {
		t.Error("a lost order was not found")
	}

	db.SetMaxOpenConns(1) // use a single connection, so that Check sees the uncommitted corruption
	db.SetMaxIdleConns(1)
	for damage, violated := range map[string][]int{
		"UPDATE warehouse SET w_ytd = w_ytd + 1 LIMIT 1":                   {1, 8},
		"UPDATE district SET d_next_o_id = d_next_o_id + 1 LIMIT 1":        {2},
		"INSERT INTO new_order VALUES (1, 1, 1), (1, 1, 3)":                {3, 5, 11},
		"DELETE FROM order_line LIMIT 1":                                   {4, 6},
		"UPDATE order_line SET ol_delivery_d = NULL LIMIT 1":               {7},
		"UPDATE history SET h_amount = h_amount + 1 LIMIT 1":               {8, 9, 10},
		"UPDATE customer SET c_ytd_payment = c_ytd_payment + 0.01 LIMIT 1": {12},
	} {
		for _, statement := range []string{"ROLLBACK", "START TRANSACTION", damage} {
			if _, err := db.ExecContext(ctx, statement); err != nil {
				t.Fatal(err)
			}
		}
		found := fmt.Sprint(Check(ctx, db, scale, result.Counts))
		for _, number := range violated {
			if !strings.Contains(found, fmt.Sprintf("condition %d is", number)) {
				t.Errorf("%s: condition %d is not reported in: %s", damage, number, found)
			}
		}
	}
}
