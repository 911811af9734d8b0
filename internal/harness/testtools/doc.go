// Package testtools downloads the programs that only tests and benchmarks need: sysbench, mydumper, MariaDB
// and MySQL's regression test suite.
package testtools
