// Package libraries runs programs with real database libraries through changes of master. See 'make test-libraries'.
//
// A relay pauses a run of each program before each of its commands, and the master changes once for many paused runs.
//
// # Runners
//
// Each language has a directory in testdata, and one process, its runner. A runner first prints the names of its
// programs on one line. For each line "PROGRAM PORT NUMBER" of its input, it then starts a run, which connects to
// 127.0.0.1:PORT with DB_USER and DB_PASSWORD. At the end of the run, it prints NUMBER and what the application was told.
//
// To add a library, pin it in its language's manifest, and add a file beside those of the other libraries.
// Java programs are also listed in Runner.java. To add a language, extend languages.
//
// # Services and migrations
//
// These programs are named KIND/LIBRARY/SETTINGS/NAME. KIND is service, migration, cursor for a
// service with server-side cursors, or exclusive for one that locks the end of a table. SETTINGS
// ends with "tuned" if the driver does not have its defaults. NUMBER is a new tenant.
//
//	TENANT done RESULT   all that the application has seen, without the tenant, generated IDs and times
//	TENANT failed ERROR  the program has ended with an exception
//
// A result can have an ID in the form "id(TABLE, ID)". It is compared as the name of the tenant's
// row with that ID.
//
// A run never retries, sends the same commands unless something fails, and closes its connections at its end.
//
// A migration gets the empty database migration_TENANT. The other programs share the database that has the name of their
// language. The language's schema.sql creates its tables, and seed.sql inserts the rows of the tenant {tenant}. In
// both files, a line with only ";;" separates statements. Go, Node.js and Ruby have these files in
// testdata/shop. Each table has the column tenant. A column whose values differ between equal runs
// has the comment 'varies', or 'refers to TABLE' if it is compared as the name of the row with that
// ID.
//
// Tenants must not wait for each other's locks, including gap locks. Under REPEATABLE READ, InnoDB
// can lock the end of a table when it undoes an insert with a generated ID: at ROLLBACK TO, or when
// an upsert finds a row by a secondary key. Such a program is exclusive, and each run gets the
// tables in a database of its own, exclusive_TENANT.
//
// # Transfers
//
// A transfer debits 10, reads a rate, runs a nested block, credits 10, and commits.
// The block reads the rate again, and charges a fee of 1. The first read follows a write, so that a changed rate also
// prevents a replay under READ COMMITTED. The libraries have their default settings.
//
// Its name is LIBRARY/STYLE. jOOQ has a statement with a warning instead of the block. The other styles are:
//
//	plain      the nested block succeeds, and the application catches nothing
//	catch-own  the application raises its own exception at the end of the block, and catches only that
//	catch-any  the application catches any exception of the block, and goes on without the fee
//
// NUMBER is the account for the debit. The next two are those for the fee and the credit.
//
//	ACCOUNT charged       the transaction has committed with the fee
//	ACCOUNT committed     the transaction has committed without the fee
//	ACCOUNT failed ERROR  the transaction has ended with an exception
package libraries
