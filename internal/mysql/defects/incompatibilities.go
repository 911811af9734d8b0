package defects

// RemovedPlugin is the authentication plugin that MySQL 9.0 has removed.
const RemovedPlugin = "mysql_native_password"

// IgnoredSubqueries is the name of the entry that affects a statement only if a subquery returns several rows.
const IgnoredSubqueries = "ignored_subqueries"

var incompatibilities = []Defect{
	{
		Name: "native_password", Intended: true, Since: "9.0.0",
		Summary: "accounts with " + RemovedPlugin + " cannot log in, and GRANT to them fails",
		Remedy:  "ALTER USER ... IDENTIFIED WITH caching_sha2_password BY 'password', or drop the account; its clients must support that plugin",
		find:    nativePasswordAccounts, match: matchRemovedPlugin, stopsReplica: true,
		Probe: Probe{
			Setup:     []string{"DROP USER IF EXISTS probe"},
			Statement: "CREATE USER probe IDENTIFIED WITH " + RemovedPlugin + " BY 'Probe-12345'",
			Want:      "OK",
		},
	},
	{
		Name: "hash_in_table", Intended: true, Since: "9.6.0",
		Summary: "a table cannot use MD5() or SHA1() in a generated column, default, index or CHECK, and the server does not start on one that does",
		Remedy:  "ALTER TABLE to use SHA2(), or an ordinary column that a trigger or the application fills",
		find:    tablesWithHashes, match: matchTableHashes, stopsReplica: true,
		Probe: Probe{Statement: "CREATE TABLE a (id INT PRIMARY KEY, url TEXT, hash CHAR(32) AS (MD5(url)))", Want: "OK"},
	},
	{
		Name: "hash_arguments", Intended: true, Since: "9.6.0",
		Summary: "MD5() and SHA1() fail with error 1123 if their argument is a number",
		Remedy:  "write CAST(argument AS CHAR) in views, stored programs and applications",
		find:    hashesOfOtherTypes, match: matchHashArguments, stopsView: true,
		Probe: Probe{Statement: "DO MD5(1), SHA1(1)", Want: "OK"},
	},
	{
		Name: "hash_charset", Intended: true, Since: "9.6.0",
		Summary: "MD5() and SHA1() return ascii, so a COLLATE clause of another character set fails with error 1253",
		Remedy:  "apply COLLATE to CONVERT(... USING utf8mb4)",
		match:   matchHashCollation, stopsView: true,
		Probe: Probe{Statement: "DO MD5('a') COLLATE utf8mb4_bin", Want: "OK"},
	},
	{
		Name: "removed_variables", Intended: true, Since: "9.3.0",
		Summary: "statements with a removed system variable, such as innodb_log_file_size, fail with error 1193",
		Remedy:  "remove the variable from stored programs and applications",
		match:   matchRemovedVariables, stopsReplica: true,
		Probe: Probe{Statement: "DO @@innodb_log_file_size", Want: "OK"},
	},
	{
		Name: "reserved_words", Intended: true, Since: "9.2.0",
		Summary: "new reserved words are syntax errors as unquoted names, and the server does not start on a stored program with one",
		Remedy:  "quote the name with backticks in stored programs and applications",
		find:    programsWithReservedWords, note: reservedNames, match: matchReservedWords, stopsReplica: true,
		Probe: Probe{Statement: "CREATE TABLE library (id INT PRIMARY KEY)", Want: "OK"},
	},
	{
		Name: "inline_references", Intended: true, Since: "9.0.0",
		Summary: "REFERENCES in a column definition creates a foreign key, and is no longer ignored",
		Remedy:  "write a FOREIGN KEY clause, or omit REFERENCES; existing tables do not change",
		match:   matchInlineReferences, stopsReplica: true,
		Probe: Probe{
			Setup:     []string{parentTable, "CREATE TABLE b (id INT PRIMARY KEY, a INT REFERENCES a (id))"},
			Statement: "INSERT INTO b VALUES (1, 1)",
			Want:      "OK",
		},
	},
	{
		Name: IgnoredSubqueries, Intended: true, Since: "9.0.0",
		Summary: "INSERT, UPDATE and DELETE with IGNORE fail with error 1242 if a scalar subquery returns several rows",
		Remedy:  "make the subquery return at most one row",
		note:    programsWithIgnoredSubqueries, match: matchIgnoredSubqueries,
		Probe: Probe{
			Setup:     []string{parentTable, "INSERT INTO a VALUES (1, 1)"},
			Statement: "UPDATE IGNORE a SET n = (SELECT 1 UNION SELECT 2)",
			Want:      "OK",
		},
	},
	{
		Name: "explain_format", Intended: true, Since: "9.5.0",
		Summary: "EXPLAIN returns a tree in one column instead of a table, which misleads tools such as pt-online-schema-change",
		Remedy:  "write EXPLAIN FORMAT=TRADITIONAL, or run 'phxsql config set mysqld.explain_format TRADITIONAL'",
		match:   matchExplain,
		Probe:   Probe{Statement: "DO 1", Query: "SELECT @@explain_format", Want: "OK: TRADITIONAL"},
	},
}
