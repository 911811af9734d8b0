package main

import (
	"time"

	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/mysql"
	_ "github.com/golang-migrate/migrate/v4/source/file"
)

// migrateUp applies the files in migrations/ with golang-migrate.
func migrateUp(r *run) error {
	m, err := migrate.New("file://migrations", "mysql://"+r.dsn)
	if err != nil {
		return err
	}
	defer m.Close()
	m.LockTimeout = time.Hour // a pause lasts until all runs of its batch have reached theirs
	if err := m.Up(); err != nil {
		return err
	}
	version, dirty, err := m.Version()
	r.see(version, dirty)
	return err
}
