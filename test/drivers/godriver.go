package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"
)

// goClient is a connection pool of go-sql-driver. Like the other clients, it runs as a separate
// process.
type goClient struct {
	db            *sql.DB
	name          string
	last, counted atomic.Int64
}

func runGoClient() error {
	c := mysql.NewConfig()
	c.User = os.Getenv("DB_USER")
	c.Passwd = os.Getenv("DB_PASSWORD")
	c.DBName = "drivers"
	c.Net, c.Addr = "tcp", net.JoinHostPort(os.Getenv("DB_HOST"), os.Getenv("DB_PORT"))
	if path := os.Getenv("DB_CA"); path != "" {
		pem, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		c.TLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: os.Getenv("DB_HOST")}
		c.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return err
	}
	workers, err := strconv.Atoi(os.Getenv("WORKERS"))
	if err != nil {
		return err
	}
	pause, err := strconv.Atoi(os.Getenv("PAUSE"))
	if err != nil {
		return err
	}
	client := &goClient{db: sql.OpenDB(connector), name: os.Getenv("CLIENT")}
	defer client.db.Close()
	var running sync.WaitGroup
	for range workers {
		running.Go(func() { client.worker(time.Duration(pause) * time.Millisecond) })
	}
	running.Wait()
	return nil
}

func (c *goClient) worker(pause time.Duration) {
	for {
		if _, err := os.Stat(os.Getenv("RUN")); err != nil {
			return
		}
		id := c.last.Add(1)
		for again := true; again; {
			err := c.work(context.Background(), id)
			var serverErr *mysql.MySQLError
			again = errors.As(err, &serverErr) && serverErr.Number == errDeadlock
			switch {
			case err == nil:
				fmt.Println("done", id)
			case again:
				fmt.Println("again", id)
			case serverErr != nil:
				fmt.Println("failed", id, serverErr.Number, serverErr.Message)
			default:
				fmt.Println("failed", id, 0, err)
			}
		}
		time.Sleep(pause)
	}
}

func (c *goClient) work(ctx context.Context, id int64) error {
	const insert = "INSERT INTO entries (client, id, part) VALUES (?, ?, ?)"
	switch id % 5 {
	case 0:
		_, err := c.db.ExecContext(ctx, fmt.Sprintf("INSERT INTO entries (client, id, part) VALUES ('%s', %d, 1)", c.name, id))
		return err
	case 1:
		_, err := c.db.ExecContext(ctx, insert, c.name, id, 1)
		return err
	case 2:
		return c.transaction(ctx, insert, id)
	case 3:
		_, err := c.db.ExecContext(ctx, "UPDATE counters SET n = n + 1 WHERE client = ?", c.name)
		if err == nil {
			c.counted.Add(1)
		}
		return err
	}
	before := c.counted.Load()
	var got int64
	if err := c.db.QueryRowContext(ctx, "SELECT n FROM counters WHERE client = ?", c.name).Scan(&got); err != nil {
		return err
	}
	if got < before {
		return fmt.Errorf("read %d after %d was acknowledged", got, before)
	}
	return nil
}

func (c *goClient) transaction(ctx context.Context, insert string, id int64) error {
	tx, err := c.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // a no-op after the commit
	var got int64
	if err := tx.QueryRowContext(ctx, "SELECT n FROM counters WHERE client = ?", c.name).Scan(&got); err != nil {
		return err
	}
	for part := range 2 {
		if _, err := tx.ExecContext(ctx, insert, c.name, id, part+1); err != nil {
			return err
		}
	}
	return tx.Commit()
}
