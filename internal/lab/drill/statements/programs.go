package statements

// storedObjects creates, alters and drops views, routines and triggers.
func storedObjects(d *Generator) {
	t := d.table("t")
	v := d.name("v")
	p := d.name("p")
	f := d.name("f")
	g := d.name("g")
	security := d.pick("", "SQL SECURITY INVOKER ")
	d.add("DROP VIEW IF EXISTS "+v, "DROP PROCEDURE IF EXISTS "+p, "DROP FUNCTION IF EXISTS "+f)
	d.addSome(3+d.intN(5),
		"CREATE "+d.pick("", "OR REPLACE ", "ALGORITHM=TEMPTABLE ",
			"DEFINER=CURRENT_USER ")+security+"VIEW "+v+" AS SELECT a, b FROM "+t+d.pick("", " WHERE a > 2 WITH CHECK OPTION"),
		"CREATE PROCEDURE "+p+"(IN x INT, OUT n INT) "+security+
			"BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION SET n = -1; INSERT INTO "+t+" (a) VALUES (x); SELECT COUNT(*) INTO n FROM "+t+"; END",
		"CREATE FUNCTION "+f+"(x INT) RETURNS INT "+d.pick("DETERMINISTIC", "READS SQL DATA", "NO SQL")+" RETURN x + 1",
		"CREATE TRIGGER "+g+" "+d.pick("BEFORE", "AFTER")+" "+d.pick("INSERT", "UPDATE",
			"DELETE")+" ON "+t+" FOR EACH ROW INSERT INTO happened VALUES (NOW(6), '"+g+"')",
		"CREATE TRIGGER b"+g+" BEFORE INSERT ON "+t+" FOR EACH ROW SET NEW.b = CONCAT(NEW.b, @@sql_mode)",
		"ALTER PROCEDURE "+p+" COMMENT 'changed'", "ALTER VIEW "+v+" AS SELECT id FROM "+t, "DROP TRIGGER IF EXISTS "+g)
	d.add("CALL "+p+"(3, @n)", "UPDATE "+t+" SET a = a + 1 LIMIT 4", "INSERT INTO "+t+" (a, b) SELECT a, b FROM shared LIMIT 3",
		"DELETE FROM "+t+" ORDER BY id LIMIT 2")
	if d.oneIn(3) {
		d.add("INSERT INTO " + t + " (a) VALUES (" + f + "(4))")
	}
	if d.oneIn(2) {
		d.add("DROP TABLE "+t, "DROP VIEW IF EXISTS "+v, "DROP FUNCTION IF EXISTS "+f)
	}
}

// events creates, alters and disables scheduled events. Some of the events write to tables.
func events(d *Generator) {
	e := d.name("e")
	d.add("DROP EVENT IF EXISTS "+e, "CREATE EVENT "+e+" ON SCHEDULE "+d.pick("EVERY 1 SECOND",
		"EVERY 2 SECOND STARTS NOW() + INTERVAL 1 SECOND", "AT NOW() + INTERVAL 1 SECOND", "EVERY 1 DAY")+
		d.pick("", " ON COMPLETION PRESERVE")+d.pick("", "", " DISABLE", " DISABLE ON REPLICA")+" COMMENT 'a \"quoted\" \\\\ one' DO "+
		d.pick("INSERT INTO plain.happened VALUES (NOW(6), '"+e+"')", "DELETE FROM plain.happened WHERE at < NOW() - INTERVAL 20 SECOND",
			"FLUSH STATUS", "ANALYZE TABLE plain.shared"))
	d.addSome(1+d.intN(3), "ALTER EVENT "+e+" DISABLE", "ALTER EVENT "+e+" ENABLE", "ALTER EVENT "+e+" ON SCHEDULE EVERY 3 SECOND",
		"ALTER EVENT "+e+" RENAME TO x"+e,
		"ALTER EVENT "+e+" DO DELETE FROM plain.happened LIMIT 1", "ALTER EVENT "+e+" COMMENT 'changed'", "SET GLOBAL event_scheduler = ON")
	if d.oneIn(2) {
		d.add("DROP EVENT IF EXISTS "+e, "DROP EVENT IF EXISTS x"+e)
	}
}

// word is a non-ASCII identifier, in UTF-8 and in a legacy client character set.
type word struct{ utf8, set, bytes string }

// words are the non-ASCII identifiers to test. One identifier contains a GBK character whose second
// byte is a backslash.
var words = []word{
	{"täglich", "latin1", "t\xe4glich"}, {"Übersicht", "latin1", "\xdcbersicht"}, {"prix€", "latin1", "prix\x80"},
	{"订单", "gbk", "\xb6\xa9\xb5\xa5"}, {"用户表", "gbk", "\xd3\xc3\xbb\xa7\xb1\xed"}, {"縗", "gbk", "\xbf\x5c"},
}

// nonASCIINames creates, alters and drops objects with non-ASCII names, switching the client
// character set in between.
func nonASCIINames(d *Generator) {
	w := words[d.intN(len(words))]
	legacy := func() string { d.add("SET NAMES " + w.set); return w.bytes }
	modern := func() string { d.add("SET NAMES utf8mb4"); return w.utf8 }
	either := func() string {
		if d.oneIn(2) {
			return legacy()
		}
		return modern()
	}
	n := either()
	d.addf("CREATE TABLE plain.`%s` (`%s` INT PRIMARY KEY, b VARCHAR(30) DEFAULT '%s' COMMENT '%s')", n, n, n, n)
	d.addf("INSERT INTO plain.`%s` VALUES (%d, '%s')", n, d.intN(1000), n)
	d.addf("CREATE USER '%s%s'@'%%'", Accounts, n)
	d.addf("GRANT SELECT ON plain.`%s` TO '%s%s'@'%%'", n, Accounts, n)
	for range 2 + d.intN(4) {
		d.add(objectDDL("CREATE", d.intN(5), either()))
	}
	for range 2 + d.intN(4) {
		d.add(objectDDL("DROP", d.intN(5), either()))
	}
	n = either()
	d.addSome(2, "ALTER TABLE plain.`"+n+"` ADD `x"+n+"` INT", "ALTER TABLE plain.`"+n+"` COMMENT '"+n+"'",
		"DROP USER '"+Accounts+n+"'@'%'", "DROP TABLE plain.`"+n+"`",
		"ALTER EVENT letters.`e"+n+"` DISABLE", "SAVEPOINT `"+n+"`", "ALTER USER '"+Accounts+n+"'@'%' ACCOUNT LOCK")
	d.add("SET NAMES utf8mb4")
}

// objectDDL returns a statement that creates or drops a view, procedure, function, event or
// trigger. The argument which, from 0 to 4, selects the kind of object in that order. The object's
// name ends with n.
func objectDDL(verb string, which int, n string) string {
	names := []string{"VIEW letters.`v" + n + "`", "PROCEDURE letters.`p" + n + "`", "FUNCTION letters.`f" + n + "`",
		"EVENT letters.`e" + n + "`", "TRIGGER letters.`g" + n + "`"}
	if verb == "DROP" {
		return "DROP " + names[which]
	}
	return "CREATE " + names[which] + []string{
		" AS SELECT 1 AS `" + n + "`", "() SELECT '" + n + "'", "() RETURNS INT DETERMINISTIC RETURN 1", " ON SCHEDULE EVERY 1 DAY DO SELECT '" + n + "'",
		" BEFORE INSERT ON letters.here FOR EACH ROW SET @x = '" + n + "'",
	}[which]
}

// accounts creates users and roles, and grants and revokes privileges.
func accounts(d *Generator) {
	u, r := "'"+d.name(Accounts)+"'@'%'", "'"+d.name(Accounts+"role")+"'"
	d.add("DROP USER IF EXISTS "+u, "DROP ROLE IF EXISTS "+r,
		"CREATE USER "+u+" IDENTIFIED BY 'Secret-1'"+d.pick("", " REQUIRE SSL", " PASSWORD EXPIRE NEVER", " COMMENT 'x'",
			" WITH MAX_USER_CONNECTIONS 3"),
		"CREATE ROLE "+r)
	d.addSome(3+d.intN(7), "GRANT SELECT, INSERT ON plain.* TO "+u, "GRANT ALL ON plain.shared TO "+r,
		"GRANT "+r+" TO "+u+d.pick("", " WITH ADMIN OPTION"), "SET DEFAULT ROLE ALL TO "+u,
		"GRANT SELECT ON *.* TO "+u, "REVOKE SELECT ON plain.* FROM "+u, "GRANT SELECT (a), UPDATE (b) ON plain.shared TO "+u,
		"ALTER USER "+u+" IDENTIFIED BY 'Secret-2' RETAIN CURRENT PASSWORD",
		"ALTER USER "+u+" ACCOUNT LOCK", "GRANT ALL ON `plain\\_x%`.* TO "+u, "GRANT ALL ON `pla%`.* TO "+r,
		"REVOKE IF EXISTS ALL ON plain.shared FROM "+r+" IGNORE UNKNOWN USER",
		"REVOKE ALL, GRANT OPTION FROM "+u, "ALTER USER "+u+" DEFAULT ROLE NONE PASSWORD EXPIRE",
		"GRANT PROCESS, XA_RECOVER_ADMIN ON *.* TO "+u, "REVOKE "+r+" FROM "+u, "FLUSH PRIVILEGES",
		"SET PASSWORD FOR "+u+" = 'Secret-3'", "ALTER USER "+u+` ATTRIBUTE '{"team": "a"}'`, "GRANT EXECUTE ON plain.* TO "+u+" WITH GRANT OPTION")
	if d.oneIn(2) {
		d.add("RENAME USER "+u+" TO "+u[:len(u)-5]+"x'@'10.1.%'", "DROP USER IF EXISTS "+u+", "+u[:len(u)-5]+"x'@'10.1.%'", "DROP ROLE "+r)
	}
}
