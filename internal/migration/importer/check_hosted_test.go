package importer

import (
	"slices"
	"strings"
	"testing"
)

func TestCheckNamesProgramsThatUseRoutinesOfService(t *testing.T) {
	t.Parallel()
	old := startSource(t)
	run(t, old.db, "CREATE TABLE mysql.rds_configuration (name VARCHAR(100) PRIMARY KEY, value VARCHAR(100))",
		"CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY)",
		"CREATE TRIGGER shop.notify AFTER INSERT ON shop.orders FOR EACH ROW CALL mysql.lambda_async('fn', '{}')",
		"CREATE PROCEDURE shop.rotate() CALL `mysql`.rds_rotate_slow_log",
		"CREATE PROCEDURE shop.score() SELECT LAMBDA_SYNC('fn', '{}')",
		"CREATE PROCEDURE shop.harmless() SELECT user, 'CALL mysql.rds_kill(1)', shop.lambda_sync(1) FROM mysql.user")
	source, err := OpenSource(testContext(t), old.Config)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	report, err := Check(testContext(t), source, nil, Facts{})
	if err != nil {
		t.Fatal(err)
	}
	at := slices.IndexFunc(report.Findings, func(f Finding) bool { return f.Name == "service_routines" })
	if at < 0 {
		t.Fatalf("the findings are %v", report.Findings)
	}
	got := strings.Join(slices.Sorted(slices.Values(report.Findings[at].Objects)), ", ")
	if want := "shop.notify: mysql.lambda_async, shop.rotate: mysql.rds_rotate_slow_log, shop.score: LAMBDA_SYNC"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
