package statement

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

func TestCommitProvesCompletionOnlyAtEndOfProcedure(t *testing.T) {
	const begin, end = "() BEGIN START TRANSACTION; ", "COMMIT; END"
	const write = "DELETE FROM k; "
	const transaction = "START TRANSACTION; " + write + end
	for want, definitions := range map[string][]string{
		"DELETE FROM k": {"(a INT) DELETE FROM k", "() MODIFIES SQL DATA COMMENT 'x' BEGIN DECLARE a CHAR(2); " + write + "END"},
		"COMMIT": {
			begin + "SELECT 1 INTO a; IF a THEN SIGNAL SQLSTATE '45000'; ELSE " + write + "END IF; " + end,
			"() BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END; " + transaction,
		},
		"": {
			"()", "() BEGIN END", "(INOUT a INT) DELETE FROM k", "() BEGIN " + write + write + "END", "() BEGIN " + write + transaction,
			"() WHILE a DO " + write + "END WHILE", begin + "COMMIT; " + write + end, begin + "SELECT 1; " + end, begin + "CALL p(); " + end,
			begin + "IF a THEN ROLLBACK; END IF; " + write + end, begin + "SET @@autocommit = 1; " + end, begin + "COMMIT; DO 1; END",
			"() BEGIN DECLARE a INT DEFAULT f(); " + transaction,
			"() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION ROLLBACK; " + transaction,
			"() BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; " + write + "END; " + transaction,
		},
	} {
		for _, text := range definitions {
			if got := finalCommitOf(syntax.ParseText("CREATE PROCEDURE p"+text, sqltext.Mode{})); got != want {
				t.Errorf("%s: got %q, want %q", text, got, want)
			}
		}
	}
}
