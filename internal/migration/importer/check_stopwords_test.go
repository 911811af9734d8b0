package importer

import (
	"slices"
	"strings"
	"testing"
)

func TestCheckRefusesIndexesWithOtherStopwords(t *testing.T) {
	t.Parallel()
	old := startSource(t)
	const columns = " (id INT PRIMARY KEY, body TEXT, FULLTEXT (body))"
	run(t, old.db, "CREATE DATABASE shop", "CREATE TABLE shop.words (value VARCHAR(30))", "INSERT INTO shop.words VALUES ('apple')",
		"CREATE USER reader", "GRANT SELECT, PROCESS, SHOW VIEW, TRIGGER, EVENT ON *.* TO reader", "CREATE TABLE shop.plain"+columns,
		"SET innodb_ft_user_stopword_table = 'shop/words'", "CREATE TABLE shop.custom"+columns,
		"SET innodb_ft_enable_stopword = OFF", "CREATE TABLE shop.none"+columns)
	const guessed = " (possibly the stopwords of shop/words)"
	for user, want := range map[string]string{
		"root":   "shop.custom (the stopwords of shop/words), shop.none (no stopwords)",
		"reader": "shop.custom" + guessed + ", shop.none" + guessed + ", shop.plain" + guessed,
	} {
		config := old.Clone()
		config.User = user
		source, err := OpenSource(testContext(t), config)
		if err != nil {
			t.Fatal(err)
		}
		defer source.Close()
		report, err := Check(testContext(t), source, nil, Facts{})
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(report.Findings, func(f Finding) bool { return f.Name == "stopwords" && f.Severity == Blocker })
		if i < 0 || strings.Join(report.Findings[i].Objects, ", ") != want {
			t.Errorf("as %s: %+v", user, report.Findings)
		}
	}
}
