// Package readers runs real change data capture tools against a cluster with faults. See 'make test-readers'.
//
// The suite takes each tool's account and configuration from the code blocks of its recipe in the manual. It replaces
// only the address, the placeholders for the first position, and the user name if two readers share a recipe.
// The password is the three dots that the manual prints.
//
// Each tool also has a small program in testdata, which embeds the tool. The program runs in a directory of its own,
// in which it finds the recipe's files and saves its position. It stops at the end of its standard input, and gets
// these environment variables:
//
//	DB_HOST, DB_PORT, DB_USER
//	START_FILE, START_POSITION  where a tool without a snapshot starts for the first time
//	START_GTIDS                 the same as a GTID set; present only if the tool must use GTIDs
//	START_TIME                  the time of that position, in milliseconds since 1970
//
// It prints one line for each changed row, in Debezium's JSON format. A tool that has another format omits the schema,
// and prints each value as text, with bytes in hexadecimal:
//
//	{"payload": {"source": {"db": "shop", "table": "t", "file": "binlog.000002", "pos": 4711}, "before": {...}, "after": {...}}}
//
// The exit code 75 means that the tool has given up because its node was not available. The suite then starts it again,
// as a service manager would. Any other exit is a failure.
//
// To add a tool, add its program and manifest to testdata, describe its recipe, and extend tools.
package readers
