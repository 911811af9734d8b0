package importer

import (
	"slices"
	"testing"
)

func TestCheckRefusesTriggersThatNeedLoggedCascades(t *testing.T) {
	t.Parallel()
	old := startSource(t, "--loose-innodb-native-foreign-keys=OFF", "--loose-enable-cascade-triggers=ON")
	source, err := OpenSource(testContext(t), old.Config)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	if source.Version.Before(9, 7, 0) {
		t.Skip("this MySQL series has only native foreign keys")
	}
	run(t, old.db, "CREATE DATABASE shop", "CREATE TABLE shop.p (id INT PRIMARY KEY)",
		"CREATE TABLE shop.c (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES shop.p (id) ON DELETE CASCADE)",
		"CREATE TRIGGER shop.early BEFORE DELETE ON shop.c FOR EACH ROW DELETE FROM shop.p WHERE id = OLD.up")
	for _, exclude := range [][]string{nil, {"shop"}} {
		source.Filter.Exclude = exclude
		report, err := Check(testContext(t), source, nil, Facts{})
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"cascade_triggers", "trigger_cycles"} {
			if slices.Contains(report.Blockers(nil), name) != (exclude == nil) {
				t.Errorf("without %v, the blockers are %v", exclude, report.Blockers(nil))
			}
		}
	}
}
