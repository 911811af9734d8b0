package rehearsal

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/proxy"
)

// queryGenerator makes queries that leave much to the plan and to the physical order of the rows.
type queryGenerator struct{ *rand.Rand }

func (g queryGenerator) of(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g queryGenerator) maybe(text string) string { return g.of("", text) }

func (g queryGenerator) table() string {
	return g.of("keyed", "keyed", "heap", "heap", "heap", "merged", "firsts", "listed", "(SELECT * FROM heap WHERE k < 3)",
		"(SELECT * FROM heap ORDER BY k LIMIT 40)")
}

func (g queryGenerator) column() string {
	return "a." + g.of("id", "k", "k", "r", "word", "word", "f", "price", "day", "body", "doc")
}

func (g queryGenerator) condition() string {
	n := g.IntN(30)
	return g.of("TRUE", fmt.Sprint("a.k = ", n%5), fmt.Sprint("a.r < ", n), fmt.Sprintf("a.k = %d AND a.r > %d", n%5, n), fmt.Sprintf("a.k = 1 OR a.r = %d", n),
		"a.word = 'apple'", fmt.Sprintf("a.word = 0 AND a.r = %d", n), fmt.Sprintf("1 / a.k > 0 AND a.r = %d", n), "a.day < NOW()",
		fmt.Sprintf("EXP(a.k * 200) > 0 AND a.r = %d", n),
		fmt.Sprintf("a.r IN (SELECT r FROM keyed b WHERE b.k = %d)", n%5), fmt.Sprintf("a.k = 1 OR a.id IN (SELECT id FROM keyed b WHERE b.r < %d)", n),
		"NOT EXISTS (SELECT 1 FROM keyed b WHERE b.id = a.r AND b.k = 1)", "a.id = (SELECT id FROM heap b WHERE b.k = 2 LIMIT 1)")
}

func (g queryGenerator) aggregate() string {
	return g.of("COUNT(*)", "COUNT(DISTINCT a.word)", "SUM(a.price)", "AVG(a.price)", "SUM(a.f)", "CONCAT(AVG(a.f))", "STD(a.r)", "MIN(a.word)", "MAX(a.day)",
		"GROUP_CONCAT(a.id)", "GROUP_CONCAT(a.id ORDER BY a.k)", "GROUP_CONCAT(DISTINCT a.word ORDER BY a.word)", "JSON_ARRAYAGG(a.r)",
		"JSON_OBJECTAGG(a.k, a.id)", "GROUP_CONCAT(a.word ORDER BY a.k, a.id)", "SUM(LENGTH(a.word))",
		"ANY_VALUE(a.id)", "a.id", "BIT_XOR(a.id)")
}

func (g queryGenerator) scalar() string {
	if g.IntN(3) > 0 {
		return g.column()
	}
	return g.of("UPPER(a.word)", "HEX(a.word)", "LENGTH(a.word)", "a.f * 3", "ROW_NUMBER() OVER (ORDER BY a.k)", "RANK() OVER (ORDER BY a.k)",
		"LAG(a.id) OVER ()", "LAG(a.r) OVER (ORDER BY a.id)",
		"SUM(a.r) OVER (ORDER BY a.k ROWS 1 PRECEDING)", "SUM(a.f) OVER (PARTITION BY a.k)", "(SELECT b.id FROM heap b WHERE b.k = 1 ORDER BY b.r LIMIT 1)")
}

func (g queryGenerator) query() string {
	from := " FROM " + g.table() + " a" + g.of("", "", " JOIN keyed j ON j.id = a.r", " LEFT JOIN keyed j ON j.r = a.id AND j.k = 1") + " WHERE (" +
		g.condition() + ")"
	order := " ORDER BY " + g.column() + g.maybe(" DESC") + g.maybe(", "+g.column())
	var text string
	key := g.column()
	switch g.IntN(7) {
	case 0:
		text = "SELECT a.*" + from
	case 1:
		text = "SELECT DISTINCT " + g.scalar() + from
	case 2:
		text = "SELECT " + g.aggregate() + from
		order = ""
	case 3, 4:
		text = "SELECT " + g.of(key, key, g.scalar()) + ", " + g.aggregate() + from + " GROUP BY " + key + g.of("", "", " WITH ROLLUP")
		order = g.of(" ORDER BY 1", " ORDER BY 2 DESC", " ORDER BY NULL", " ORDER BY "+g.aggregate())
	case 5:
		text = "SELECT " + key + from + " UNION " + g.maybe("ALL ") + "SELECT " + key + " FROM heap a WHERE a.r = 3"
		order = " ORDER BY 1"
	default:
		text = "SELECT " + g.scalar() + ", " + g.scalar() + from
	}
	return text + g.maybe(order) + g.of("", "", " LIMIT 1", " LIMIT 7", " LIMIT 3, 20")
}

func (g queryGenerator) write() string {
	table := g.of("keyed", "heap") + " a"
	rows := " WHERE " + g.condition() + g.maybe(" ORDER BY "+g.column()) + g.maybe(" LIMIT 7")
	return g.of("DELETE FROM "+table+rows, "UPDATE "+table+" SET body = "+g.scalar()+rows, g.query()+" FOR UPDATE")
}

// The servers have the same build and the same rows, in another physical order, with other statistics and costs.
func TestComparisonOfSameBuildFindsNothing(t *testing.T) {
	testenv.OnlyLong(t)
	g := queryGenerator{rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))}
	p := startPair(t, "", "")
	const columns = "k INT, r INT, word VARCHAR(20), f DOUBLE, price DECIMAL(9, 2), day DATE, body TEXT, doc JSON, KEY (k), KEY (r), KEY (word)"
	const rows = `SELECT n, n % 5, CRC32(n) % 30, ELT(1 + CRC32(n) % 7, 'apple', 'APPLE', 'äpple', 'apple ', 'straße', 'STRASSE', 'pear'), POW(-1.1,
		n % 300) / 3, n / 8,
		'2020-01-01' + INTERVAL n % 9 DAY, CONCAT(REPEAT('x', 1100), n % 3), JSON_ARRAY(n % 4) FROM numbers WHERE n < 400 ORDER BY `
	p.exec(t, "USE app", "CREATE TABLE keyed (id INT PRIMARY KEY, "+columns+") STATS_AUTO_RECALC = 0",
		"CREATE TABLE heap (id INT, "+columns+") STATS_AUTO_RECALC = 0",
		"CREATE VIEW merged AS SELECT * FROM heap WHERE r > 2", "CREATE VIEW firsts AS SELECT * FROM merged LIMIT 50",
		"CREATE VIEW listed AS SELECT id, k, r, word, f, price, day, body, doc FROM heap GROUP BY r")
	p.baseline.Exec(t, "USE app", "INSERT INTO keyed "+rows+"n", "INSERT INTO heap "+rows+"n", "ANALYZE TABLE keyed, heap")
	p.candidate.Exec(t, "USE app", "INSERT INTO keyed "+rows+"n DESC", "INSERT INTO heap "+rows+"CRC32(n + 1)", "ANALYZE TABLE keyed, heap",
		"UPDATE mysql.innodb_index_stats SET stat_value = IF(index_name = 'k', 400, 1) WHERE database_name = 'app' AND index_name IN ('k', "+
			"'r') AND stat_name = 'n_diff_pfx01'",
		"UPDATE mysql.engine_cost SET cost_value = 4", "FLUSH OPTIMIZER_COSTS", "FLUSH TABLES")

	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer cancel()
	writes := make(chan struct{}, 1)
	p.afterSnapshots = func() { writes <- struct{}{} }
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			if n%20 == 0 {
				select {
				case <-writes:
				case <-ctx.Done():
				}
			}
			update := fmt.Sprintf("UPDATE app.%s SET r = (r + 7) %% 30, price = price + 1 WHERE id = %d", []string{"heap", "keyed"}[n%2], n*37%400)
			p.writing.Lock()
			_, first := p.baseline.DB.Exec(update)
			_, second := p.candidate.DB.Exec(update)
			p.writing.Unlock()
			if first != nil || second != nil {
				t.Error(first, second)
			}
		}
	})

	count := 300
	if testenv.Long() {
		count = 5000
	}
	var samples []proxy.Sample
	for range count {
		s := withSettings(sampleOf(proxy.Run, g.query()), "SET sql_mode = "+g.of("''", "''", "DEFAULT"))
		if g.IntN(10) == 0 {
			s.Use, s.Text = proxy.Explain, []byte(g.write())
		}
		s.Prepared = g.IntN(3) == 0
		samples = append(samples, s)
	}
	report, got := finishComparison(t, queueSamples(Limits{}, samples...), p)
	for i, s := range got {
		if len(s.Differences) > 0 || s.OtherPlan != nil || s.Reason == whyUnconfirmed {
			t.Errorf("%s\n%s %+v", samples[i].Text, s.Reason, s.Differences)
		}
	}
	const hypergraph = "SET optimizer_switch = 'hypergraph_optimizer=on'"
	if _, err := p.baseline.DB.Exec(hypergraph + ", optimizer_switch = DEFAULT"); err == nil { // MySQL 8.4 lacks it
		p.candidate.Exec(t, "ALTER TABLE app.keyed ALTER INDEX k INVISIBLE") // the only real difference, which only a plan shows
		query := withSettings(sampleOf(proxy.Run, "SELECT id FROM keyed WHERE k = 1"), hypergraph)
		checkOutcomes(t, p, Limits{}, []expectedOutcome{{sample: query, kinds: "plan", depth: api.DepthCompared}})
	}
	compared, undetermined := 0, 0
	for _, c := range report.Coverage {
		t.Logf("%+v", c)
		if c.Depth == api.DepthCompared {
			compared += c.Statements
		} else if strings.HasPrefix(c.Reason, undeterminedPrefix) {
			undetermined += c.Statements
		}
	}
	if report.Verdict != api.RehearsalPassed || compared < count/3 || undetermined < count/10 {
		t.Errorf("verdict %s, %d compared, %d undetermined", report.Verdict, compared, undetermined)
	}
}
