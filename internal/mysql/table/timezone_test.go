package table

import (
	"slices"
	"testing"
)

func TestGeneratedColumnsThatDependOnSessionAreDetected(t *testing.T) {
	got := VariableColumns(
		"CREATE TABLE `t` (`a` int, `d` date, `q` double GENERATED ALWAYS AS ((`a` / 3)) STORED, `p` int GENERATED ALWAYS AS ((`a` * 2)) STORED, " +
			"`m` text GENERATED ALWAYS AS (monthname(`d`)) STORED, `r` int GENERATED ALWAYS AS ((`q` + 1)) VIRTUAL)")
	if !slices.Equal(got, []string{"q", "m", "r"}) {
		t.Errorf("got %v", got)
	}
}

func TestExpressionsThatDependOnTimeZoneAreDetected(t *testing.T) {
	for clause, want := range map[string]bool{
		"KEY `k` (`at`)": false,
		"`x` date GENERATED ALWAYS AS (cast(`d` as date)) STORED":       false,
		"`x` timestamp NULL DEFAULT (from_unixtime(`id`))":              false,
		"`x` date GENERATED ALWAYS AS (cast(`at` as date)) VIRTUAL":     true,
		"`x` bigint GENERATED ALWAYS AS (unix_timestamp(`d`)) STORED":   true,
		"UNIQUE KEY `k` (`id`,(hour(`AT`)))":                            true,
		"CONSTRAINT `c` CHECK ((`at` > _utf8mb4'2020-01-01 00:00:00'))": true,
	} {
		if _, got := ZoneDependence("CREATE TABLE `t` (`id` int, `d` datetime, `at` timestamp(6) NULL, " + clause + ") ENGINE=InnoDB"); got != want {
			t.Errorf("%s: got %v", clause, got)
		}
	}
}
