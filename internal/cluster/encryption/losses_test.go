package encryption

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

func TestOnlyStatementsOnPlainTablesAreLosses(t *testing.T) {
	const dynamic = "its dynamic SQL may be affected: "
	plain := plainSet{folded("shop", "Price"): true, folded("shop", "encrypted"): false, folded("other", "price"): false}
	for body, want := range map[string]string{
		"CREATE TEMPORARY TABLE s LIKE price":                                                       noTemporaryLike,
		"BEGIN IF a THEN CREATE TEMPORARY TABLE IF NOT EXISTS x.s (LIKE shop.`Price`); END IF; END": noTemporaryLike,
		"CREATE TEMPORARY TABLE s LIKE other.price":                                                 "",
		"CREATE TEMPORARY TABLE s LIKE encrypted":                                                   "",
		"CREATE TEMPORARY TABLE s SELECT * FROM price WHERE a LIKE price":                           "",
		"BEGIN CREATE TABLE stage (a INT); CREATE TEMPORARY TABLE s LIKE stage; END":                noTemporaryLike,
		"BEGIN CREATE TEMPORARY TABLE stage (a INT); CREATE TEMPORARY TABLE s LIKE stage; END":      "",
		"CREATE TABLE s LIKE price":                                                                 "",
		"SELECT 'CREATE TEMPORARY TABLE s LIKE price'":                                              "",
		"SET @s = CONCAT('CREATE TEMPORARY TABLE ', a, ' LIKE ', b); PREPARE p FROM @s":             dynamic + noTemporaryLike,
		"PREPARE p FROM 'create temporary table if not exists `s` like price'":                      dynamic + noTemporaryLike,
		"PREPARE p FROM 'CREATE TEMPORARY TABLE s SELECT a FROM price WHERE a LIKE ?'":              "",
		"ANALYZE LOCAL TABLE `price` UPDATE HISTOGRAM ON `a` WITH ? BUCKETS":                        noHistogram,
		"ANALYZE TABLE price":                                "",
		"ANALYZE TABLE price DROP HISTOGRAM ON a":            "",
		"ALTER TABLE price TABLESPACE = archive":             noTablespace,
		"ALTER TABLE price TABLESPACE innodb_file_per_table": "",
		"ALTER TABLE price ADD tablespace INT":               "",
		"CREATE TABLE fresh (a INT) TABLESPACE archive":      noTablespace,
		"CREATE TABLE fresh TABLESPACE archive SELECT 1":     noTablespace,
		"ALTER TABLE price ADD c INT AFTER tablespace":       "",
		"BEGIN RAISE unknown; END":                           "it may be affected, because its body cannot be examined",
		"CREATE TABLE fresh (tablespace INT)":                "",
		"CREATE TABLE fresh SELECT tablespace FROM price":    "",
	} {
		if got := plain.refusedInProgram(syntax.ParseWhole(body, sqltext.Mode{}), "shop"); strings.Join(got, "; ") != want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

func TestEachMemberNeedsSpaceForCopy(t *testing.T) {
	members := []api.MemberSpace{{Name: "master", Available: new(int64(5000))}, {Name: "down"}, {Name: "follower", Available: new(int64(1100))}}
	if why := lackOfSpace(members, 1000); why != "" {
		t.Error(why)
	}
	if why := lackOfSpace(members, 1001); !strings.Contains(why, "follower") {
		t.Errorf("got %q", why)
	}
}
