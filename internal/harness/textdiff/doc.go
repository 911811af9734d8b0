// Package textdiff tests that the statements which MySQL logs as text have the same effect on all
// members of a cluster as on a stock server.
//
// It crosses each kind of such a statement with each client character set, with names and texts
// outside ASCII, and with each way of sending a statement. The characters come from the stock
// server, so the package shares no tables and no lexer with the product.
package textdiff
