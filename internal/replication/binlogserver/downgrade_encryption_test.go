package binlogserver

import "testing"

func TestSourceWithoutKeyringGetsNoEncryption(t *testing.T) {
	const noOp = "BEGIN COMMIT"
	for text, want := range map[string]string{
		"ALTER DATABASE `d` ENCRYPTION = 'Y'":                                          noOp,
		"ALTER DATABASE `d` DEFAULT ENCRYPTION = 'Y'":                                  noOp,
		"ALTER SCHEMA ENCRYPTION 'y'":                                                  noOp,
		"ALTER TABLESPACE mysql ENCRYPTION = 'Y'":                                      noOp,
		"ALTER TABLE `d`.`t` ENCRYPTION = 'Y'":                                         noOp,
		"ALTER TABLE `d`.`t` ROW_FORMAT = COMPACT, ENCRYPTION = 'Y', ALGORITHM = COPY": noOp,
		"ALTER DATABASE d CHARSET gbk ENCRYPTION 'Y'":                                  "ALTER DATABASE d CHARSET gbk",
		"ALTER TABLE t ENCRYPTION = 'Y', ADD a INT":                                    "ALTER TABLE t ADD a INT",
		"ALTER TABLE t ADD a INT, ENCRYPTION = 'Y', ADD b INT":                         "ALTER TABLE t ADD a INT , ADD b INT",
		"ALTER TABLE t ADD a INT, ENCRYPTION 'Y' COMMENT 'c'":                          "ALTER TABLE t ADD a INT, COMMENT 'c'",
		"ALTER TABLE t COMMENT 'c' ENCRYPTION 'Y', ADD a INT":                          "ALTER TABLE t COMMENT 'c' , ADD a INT",
		"CREATE DATABASE d /*!80016 DEFAULT ENCRYPTION='Y' */":                         "CREATE DATABASE d /*!80016 */",
		"CREATE TABLE t (a INT) ENCRYPTION='Y', COMMENT 'c'":                           "CREATE TABLE t (a INT) COMMENT 'c'",
		"CREATE TABLE t (a INT) START TRANSACTION ENCRYPTION='Y'":                      "CREATE TABLE t (a INT) START TRANSACTION",
		"CREATE TABLE t (a INT) ENCRYPTION='N'":                                        "CREATE TABLE t (a INT) ENCRYPTION='N'",
		"CREATE VIEW v AS SELECT encryption = 'Y' FROM t":                              "CREATE VIEW v AS SELECT encryption = 'Y' FROM t",
	} {
		if got := downgradeStatement(t, FormerSource{Version: 80400, NoKeyring: true}, text); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
		if got := downgradeStatement(t, FormerSource{Version: 80400}, text); got != text {
			t.Errorf("a source with a keyring gets %s for %s", got, text)
		}
	}
}
