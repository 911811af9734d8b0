// Runs the programs with GORM and golang-migrate. The comment of the package libraries describes
// the protocol.
package main

import (
	"bufio"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
)

var programs = map[string]func(*run) error{
	"service/gorm/go-sql-driver/save-with-new-child":  withGORM(saveWithNewChild),
	"service/gorm/go-sql-driver/create-with-children": withGORM(createWithChildren),
	"service/gorm/go-sql-driver/limit-by-key":         withGORM(limitByKey),
	"service/gorm/go-sql-driver/optimistic-lock":      withGORM(optimisticLock),
	"service/gorm/go-sql-driver/pessimistic-lock":     withGORM(pessimisticLock),
	"exclusive/gorm/go-sql-driver/bulk-upsert":        withGORM(bulkUpsert),
	"exclusive/gorm/go-sql-driver/nested":             withGORM(nested),
	"migration/golang-migrate/go-sql-driver/up":       migrateUp,
}

// run is one run of a program.
type run struct {
	dsn    string
	tenant int
	seen   []string
}

// key returns the ID of a row in seed.sql.
func (r *run) key(n int64) int64 { return int64(r.tenant)*1000 + n }

// see adds values to the result.
func (r *run) see(values ...any) { r.seen = append(r.seen, fmt.Sprintf("%v", values)) }

// id marks an ID in the result.
func id(table string, value int64) string { return fmt.Sprintf("id(%s, %d)", table, value) }

func start(program string, port, tenant int) {
	database := "go"
	if kind, _, _ := strings.Cut(program, "/"); kind != "service" {
		database = fmt.Sprintf("%s_%d", kind, tenant)
	}
	dsn := fmt.Sprintf("%s:%s@tcp(127.0.0.1:%d)/%s?parseTime=true", os.Getenv("DB_USER"), os.Getenv("DB_PASSWORD"), port, database)
	r := &run{dsn: dsn, tenant: tenant}
	if err := programs[program](r); err != nil {
		fmt.Printf("%d failed %q\n", tenant, err)
		return
	}
	fmt.Println(tenant, "done", r.seen)
}

func main() {
	fmt.Println(strings.Join(slices.Sorted(maps.Keys(programs)), " "))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var program string
		var port, tenant int
		if _, err := fmt.Sscan(lines.Text(), &program, &port, &tenant); err != nil {
			log.Fatal(err)
		}
		go start(program, port, tenant)
	}
}
