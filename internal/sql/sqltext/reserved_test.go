package sqltext

import (
	"strings"
	"testing"
)

func TestNewlyReservedWordsAreQuoted(t *testing.T) {
	for want, version := range map[string]int{
		"CREATE TABLE `groups` (`rank` INT, `function` INT, `row` INT, KEY `row` (`row`)) COMMENT 'rank'":               50720,
		"CREATE TRIGGER `lead` BEFORE INSERT ON `system` FOR EACH ROW SET NEW.rank = @rank + (ROW(1, 2) = ROW(1, 2))":   50720,
		"CREATE DEFINER = a@b FUNCTION `rank`(`rows` INT) RETURNS INT `over`: BEGIN RETURN `rows`; END `over` -- rank ": 50720,
		"DROP FUNCTION IF EXISTS f":                   50720,
		"ALTER TABLE t DROP `function`, ADD `of` INT": 50720,
		"SELECT RANK() OVER (), `manual` FROM t":      80033,
		"SELECT 1 FROM `library` INTERSECT SELECT 1":  80400,
	} {
		if got := QuoteReserved(strings.ReplaceAll(want, "`", ""), Mode{}, version); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
