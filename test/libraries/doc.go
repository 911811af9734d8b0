// Package libraries runs transactions of real database libraries through changes of master. See 'make test-libraries'.
//
// A program is a transfer between accounts: it debits 10, reads a rate, runs a nested block, credits 10, and commits.
// The block reads the rate again, and charges a fee of 1. The first read follows a write, so that a changed rate also
// prevents a replay under READ COMMITTED. The libraries have their default settings.
//
// A program's name is LIBRARY/STYLE. jOOQ has a statement with a warning instead of the block. The other styles are:
//
//	plain      the nested block succeeds, and the application catches nothing
//	catch-own  the application raises its own exception at the end of the block, and catches only that
//	catch-any  the application catches any exception of the block, and goes on without the fee
//
// Each language has a directory in testdata, and one process, its runner. A runner first prints the names of its
// programs on one line. For each line "PROGRAM PORT ACCOUNT" of its input, it then starts a transfer, which uses
// ACCOUNT for the debit, and the next two for the fee and the credit. At the end of a transfer, it prints what the
// application was told:
//
//	ACCOUNT charged       the transaction has committed with the fee
//	ACCOUNT committed     the transaction has committed without the fee
//	ACCOUNT failed ERROR  the transaction has ended with an exception
//
// To add a library, pin it in its language's manifest, and add a file beside those of the other libraries.
// Java programs are also listed in Runner.java. To add a language, extend languages.
package libraries
