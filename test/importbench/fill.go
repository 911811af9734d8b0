package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

const (
	// tables is the number of identical tables.
	tables = 4
	// fillRows is the maximum number of rows that one transaction inserts.
	fillRows = 1 << 18
)

// fill generates rows of about 200 bytes, with a primary key and two secondary indexes. It bypasses
// the binary log, because the server has no replica yet.
func (b *bench) fill(ctx context.Context, size int) error {
	began := time.Now()
	b.rows = size << 20 / tables / 190
	conn, err := b.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := execute(ctx, conn, "SET SESSION sql_log_bin = OFF, sql_mode = '', cte_max_recursion_depth = 10000", "CREATE DATABASE shop"); err != nil {
		return err
	}
	if err := b.fillFirst(ctx, conn); err != nil {
		return err
	}
	for i := 1; i < tables; i++ {
		if err := b.duplicateTable(ctx, conn, fmt.Sprintf("orders%d", i)); err != nil {
			return fmt.Errorf("fill the source server: %w", err)
		}
	}
	if err := execute(ctx, conn, "CREATE TABLE shop.arrived (id INT AUTO_INCREMENT PRIMARY KEY)", "SET SESSION sql_log_bin = ON"); err != nil {
		return err
	}
	var bytes float64
	err = conn.QueryRowContext(ctx, "SELECT SUM(data_length) FROM information_schema.tables WHERE table_schema = 'shop'").Scan(&bytes)
	b.size = bytes / (1 << 20)
	fmt.Printf("the source server has %d rows, %.0f MiB, after %.0f s\n", tables*b.rows, b.size, time.Since(began).Seconds())
	return err
}

func execute(ctx context.Context, conn *sql.Conn, queries ...string) error {
	for _, q := range queries {
		if _, err := conn.ExecContext(ctx, q); err != nil {
			return fmt.Errorf("fill the source server: %w", err)
		}
	}
	return nil
}

// fillFirst creates and fills the first table.
func (b *bench) fillFirst(ctx context.Context, conn *sql.Conn) error {
	const row = "SELECT NULL, RAND() * 1e6, NOW(6) - INTERVAL RAND() * 1e8 SECOND, RAND() * 1e4, 1 + RAND() * 2, HEX(RANDOM_BYTES(70))"
	queries := []string{
		`CREATE TABLE shop.orders0 (id BIGINT AUTO_INCREMENT PRIMARY KEY, customer INT NOT NULL, created DATETIME(6) NOT NULL,
			amount DECIMAL(12,2) NOT NULL, state ENUM('new','paid','sent') NOT NULL, note VARCHAR(200) NOT NULL)`,
		"INSERT INTO shop.orders0 WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4096) " + row + " FROM n",
	}
	for have := 4096; have < b.rows; {
		more := min(have, b.rows-have, fillRows)
		queries = append(queries, "INSERT INTO shop.orders0 "+row+fmt.Sprintf(" FROM shop.orders0 LIMIT %d", more))
		have += more
	}
	return execute(ctx, conn, append(queries, "ALTER TABLE shop.orders0 ADD KEY (customer), ADD KEY (created)", "ANALYZE TABLE shop.orders0")...)
}

// duplicateTable creates another table by importing a copy of the first table's tablespace, which
// is much faster than inserting the rows.
func (b *bench) duplicateTable(ctx context.Context, conn *sql.Conn, name string) error {
	if err := execute(ctx, conn, "CREATE TABLE shop."+name+" LIKE shop.orders0",
		"ALTER TABLE shop."+name+" DISCARD TABLESPACE", "FLUSH TABLES shop.orders0 FOR EXPORT"); err != nil {
		return err
	}
	schemaDir := filepath.Join(b.dir, "old", "shop")
	for _, suffix := range []string{".ibd", ".cfg"} {
		if err := copyFile(filepath.Join(schemaDir, name+suffix), filepath.Join(schemaDir, "orders0"+suffix)); err != nil {
			return err
		}
	}
	return execute(ctx, conn, "UNLOCK TABLES", "ALTER TABLE shop."+name+" IMPORT TABLESPACE", "ANALYZE TABLE shop."+name)
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	if _, err := io.Copy(out, in); err != nil {
		_ = out.Close()
		return err
	}
	return out.Close()
}
