// Package diagnostics reads what a running MySQL server knows about its load and its tables: statement
// statistics, execution plans, lock waits, and tables without a key. It changes no data.
package diagnostics

import "github.com/phxsql/phxsql/internal/mysql/sqladmin"

// Queries examines the statements and sessions of a server.
type Queries struct{ *sqladmin.Sessions }
