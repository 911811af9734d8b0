// Package mysqlsuite runs tests of MySQL's own regression suite on a cluster and on a single server
// with default settings, and compares what their clients see.
//
// A test is a script for the mysqltest client. The suite's recorded results are not used, because
// they require servers that mysql-test-run starts. The oracle is a single server of the same
// release.
//
// CompareDrivers runs the statements of such tests through PHP's mysqli and PyMySQL instead.
//
// differences.txt lists the tests that are known to differ, each with its reason.
package mysqlsuite
