package main

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// readerStatements are the statements that third-party binary log readers send before they begin to
// read. Each list is in the order in which the reader sends the statements when it first copies the
// existing rows (its initial snapshot).
var readerStatements = map[string][]string{
	"Debezium": {
		"SHOW GRANTS FOR CURRENT_USER", "SHOW VARIABLES", "SHOW VARIABLES WHERE Variable_name IN ('character_set_server','collation_server')",
		"SHOW SESSION STATUS LIKE 'Ssl_version'", "SHOW GLOBAL VARIABLES LIKE 'binlog_format'", "SHOW GLOBAL VARIABLES LIKE 'binlog_row_image'",
		"SHOW GLOBAL VARIABLES LIKE 'GTID_MODE'", "SELECT @@global.gtid_purged", "SELECT GTID_SUBTRACT('', '')", "SHOW BINARY LOGS",
		"SET SESSION lock_wait_timeout=10", "FLUSH TABLES WITH READ LOCK",
		"START TRANSACTION WITH CONSISTENT SNAPSHOT", "SHOW BINARY LOG STATUS", "SHOW DATABASES",
		"SHOW FULL TABLES IN `readers` where Table_Type = 'BASE TABLE'", "SHOW CREATE TABLE `readers`.`statements`", "UNLOCK TABLES",
		"SHOW TABLE STATUS IN readers LIKE 'statements'", "SELECT * FROM `readers`.`statements`", "COMMIT",
		"SELECT schema_name, default_character_set_name, default_collation_name FROM information_schema.schemata",
	},
	"Canal": {
		"set wait_timeout=9999999", "set net_write_timeout=7200", "set net_read_timeout=7200",
		"set names 'binary'", "set @master_binlog_checksum= @@global.binlog_checksum",
		"set @slave_uuid=uuid()", "SET @mariadb_slave_capability='4'", "SET @master_heartbeat_period=15000000000", "select @@global.binlog_checksum",
		"show variables like 'binlog_format'", "show variables like 'binlog_row_image'", "show binlog events limit 1",
	},
	"Maxwell": {
		"SHOW VARIABLES LIKE 'server_id'", "SHOW VARIABLES LIKE 'log_bin'",
		"SHOW VARIABLES LIKE 'lower_case_table_names'", "SHOW BINARY LOG STATUS", "select @@server_id",
		"set @master_heartbeat_period=5000000000",
	},
	"gh-ost": {
		"select @@global.version", "select @@global.port", "select @@global.hostname, @@global.port", "show /* gh-ost */ grants for current_user()",
		"select @@global.log_bin, @@global.binlog_format", "select @@global.binlog_row_image", "show /* gh-ost */ replicas",
	},
}

// prepareReaders creates the schema and the account that the readers use.
func prepareReaders(ctx context.Context, t target) (target, error) {
	table := "(a INT PRIMARY KEY, b VARCHAR(20), c DOUBLE, d DATETIME, e SET('a', 'b'), f JSON)"
	err := execAll(ctx, t, "DROP DATABASE IF EXISTS readers", "CREATE DATABASE readers",
		"CREATE TABLE readers.statements "+table, "CREATE TABLE readers.canal "+table,
		"CREATE TABLE readers.zongji "+table, "CREATE USER IF NOT EXISTS reader IDENTIFIED BY 'reads-1'",
		"GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT, LOCK TABLES ON *.* TO reader", "GRANT ALL ON readers.* TO reader")
	t.user, t.password = "reader", "reads-1"
	return t, err
}

// readerQueries runs readerStatements, and returns the column names of each result.
func readerQueries(ctx context.Context, _ string, t target) (map[string]string, error) {
	t, err := prepareReaders(ctx, t)
	if err != nil {
		return nil, err
	}
	results := map[string]string{}
	for tool, statements := range readerStatements {
		db, err := open(t)
		if err != nil {
			return nil, err
		}
		db.SetMaxOpenConns(1)
		for _, q := range statements {
			results[tool+": "+q] = columnsOf(ctx, db, q)
		}
		if err := db.Close(); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// columnsOf returns the column names of a statement's result, or its error. It ignores the rows,
// which differ between servers.
func columnsOf(ctx context.Context, db *sql.DB, q string) string {
	rows, err := db.QueryContext(ctx, q)
	if err != nil {
		if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
			return fmt.Sprintf("error %d", refused.Number)
		}
		return err.Error()
	}
	defer rows.Close()
	names, err := rows.Columns()
	for err == nil && rows.Next() {
	}
	if err = errors.Join(err, rows.Err()); err != nil {
		return err.Error()
	}
	return strings.Join(names, ", ")
}

// canal builds the program in test/canal and runs it.
func canal(ctx context.Context, dir string, t target) (map[string]string, error) {
	t, err := prepareReaders(ctx, t)
	if err != nil {
		return nil, err
	}
	program := filepath.Join(dir, "canal")
	if out, err := exec.CommandContext(ctx, "go", "-C", "test/canal", "build", "-o", program, ".").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build canal: %w: %s", err, out)
	}
	cmd := exec.CommandContext(ctx, program)
	cmd.Env = append(os.Environ(), "DB_ADDR="+net.JoinHostPort(t.host, t.port), "DB_USER="+t.user, "DB_PASSWORD="+t.password)
	return collectResults(cmd)
}

//go:embed zongji.mjs
var zongjiScript []byte

const zongjiVersion = "@vlasky/zongji@0.9.0"

// zongji reads the binary log with the Node.js package zongji.
func zongji(ctx context.Context, dir string, t target) (map[string]string, error) {
	t, err := prepareReaders(ctx, t)
	if err != nil {
		return nil, err
	}
	modules, err := npmInstall(ctx, dir, "zongji", zongjiVersion)
	if err != nil {
		return nil, err
	}
	script := filepath.Join(dir, "zongji.mjs")
	if err := os.WriteFile(script, zongjiScript, 0o600); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "node", script)
	cmd.Env = append(os.Environ(), "ZONGJI="+modules, "DB_HOST="+t.host, "DB_PORT="+t.port, "DB_USER="+t.user, "DB_PASSWORD="+t.password)
	return collectResults(cmd)
}
