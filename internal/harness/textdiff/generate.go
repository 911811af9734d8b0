package textdiff

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// delivery is a way of sending a statement.
type delivery string

const (
	direct      delivery = "directly"
	prepared    delivery = "prepared"
	inProcedure delivery = "in a procedure"
	dynamic     delivery = "prepared by a procedure"
)

var deliveries = []delivery{direct, prepared, inProcedure, dynamic}

// alphabet is a kind of generated text.
type alphabet string

const (
	// native text has any characters of the client's character set.
	native alphabet = "native"
	// awkward text has punctuation, and characters that contain its bytes or are longer than in UTF-8.
	awkward alphabet = "awkward"
	// misdeclared text is in UTF-8 whatever the client has declared, as from a script that is loaded
	// without a locale.
	misdeclared alphabet = "misdeclared"
)

var alphabets = []alphabet{native, awkward, misdeclared}

// settings are session settings that affect how the server logs text. A script has one of them.
var settings = []string{
	"sql_mode = DEFAULT", "sql_mode = DEFAULT", "sql_mode = 'NO_BACKSLASH_ESCAPES'", "sql_mode = 'ANSI_QUOTES'", "sql_quote_show_create = OFF",
	"character_set_connection = utf8mb4",
}

// run is a story with the way in which its statements are sent.
type run struct {
	story
	delivery delivery
}

// Script is what one session sends.
type Script struct {
	id       int
	charset  string
	alphabet alphabet
	setting  string
	// foreign makes the session log in to an account whose name most character sets lack.
	foreign bool
	// name, text and plain are the characters for the placeholders {n}, {s} and {j}.
	name, text, plain []string
	runs              []run
}

func (s *Script) String() string {
	return fmt.Sprintf("script %d (%s, %s text, %s, foreign account: %v)", s.id, s.charset, s.alphabet, s.setting, s.foreign)
}

// prefix begins the names of all schemas, accounts and other global objects of the scripts.
const prefix = "td"

// expand replaces the placeholders of a statement.
func (s *Script) expand(statement string) string {
	quote := func(characters []string, doubled ...string) string {
		var b strings.Builder
		for _, c := range characters {
			b.WriteString(c)
			if slices.Contains(doubled, c) {
				b.WriteString(c)
			}
		}
		return b.String()
	}
	text := quote(s.text, "'", `\`)
	if strings.Contains(s.setting, "NO_BACKSLASH_ESCAPES") {
		text = quote(s.text, "'")
	}
	own := fmt.Sprintf("%s%d_", prefix, s.id)
	schema := own + "s"
	if s.alphabet == native { // other names can be invalid, which would make all statements fail
		schema += quote(s.name, "`")
	}
	return strings.NewReplacer("{n}", quote(s.name, "`"), "{s}", text, "{j}", quote(s.plain), "{p}", own, "{schema}", schema).Replace(statement)
}

// repertoire holds the codes of a character set's characters outside ASCII.
type repertoire struct {
	charset      string
	all, awkward []string
}

// Generator generates scripts.
type Generator struct {
	random      *rand.Rand
	repertoires []repertoire
	unicode     repertoire
	stories     []story
	scripts     int
}

// NewGenerator reads the client character sets and their characters from a stock server. If names
// are given, it uses only the stories with these names.
func NewGenerator(ctx context.Context, stock *sql.DB, seed uint64, names ...string) (*Generator, error) {
	g := &Generator{random: rand.New(rand.NewPCG(seed, 0))}
	for _, s := range stories {
		if len(names) == 0 || slices.Contains(names, s.name) {
			g.stories = append(g.stories, s)
		}
	}
	sets, err := query(ctx, stock, "SELECT character_set_name FROM information_schema.character_sets "+
		"WHERE character_set_name NOT RLIKE '^(ucs2|utf16|utf32)' ORDER BY 1")
	if err != nil {
		return nil, err
	}
	for _, set := range sets.rows {
		r, err := readRepertoire(ctx, stock, set[0])
		if err != nil {
			return nil, err
		}
		g.repertoires = append(g.repertoires, r)
		if r.charset == "utf8mb3" {
			g.unicode = r
		}
	}
	return g, nil
}

// readRepertoire finds the characters of the Basic Multilingual Plane that a character set has.
func readRepertoire(ctx context.Context, stock *sql.DB, charset string) (repertoire, error) {
	r, codes := repertoire{charset: charset}, charset
	if charset == "binary" || charset == "ascii" { // they have no such characters, but their clients send some
		codes = "utf8mb4"
	}
	characters, err := query(ctx, stock, "WITH RECURSIVE b (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM b WHERE n < 255) "+
		"SELECT CAST(CONVERT(CHAR(x.n * 256 + y.n USING ucs2) USING "+codes+") AS BINARY) AS code, x.n FROM b x, b y "+
		"WHERE (x.n > 0 OR y.n > 127) AND x.n NOT BETWEEN 216 AND 223 HAVING code <> '?' ORDER BY x.n, y.n")
	if err != nil {
		return r, err
	}
	for _, row := range characters.rows {
		code := row[0]
		r.all = append(r.all, code)
		if high, _ := strconv.Atoi(row[1]); strings.ContainsAny(code, "\\`") || (high < 8 && len(code) > 2) {
			r.awkward = append(r.awkward, code)
		}
	}
	return r, nil
}

func pick[T any](g *Generator, from []T) T { return from[g.random.IntN(len(from))] }

// characters returns a few characters. The last one is not ASCII, except in misdeclared text,
// whose last byte could otherwise form a character with the closing quote.
func (g *Generator) characters(r repertoire, a alphabet, punctuation ...string) (text []string) {
	for range 1 + g.random.IntN(3) {
		switch {
		case a == misdeclared:
			text = append(text, pick(g, g.unicode.all))
		case a == awkward && len(r.awkward) > 0:
			text = append(text, pick(g, r.awkward))
		default:
			text = append(text, pick(g, r.all))
		}
	}
	switch {
	case a == misdeclared:
		return append(text, "z")
	case a == awkward && len(punctuation) > 0:
		return append([]string{pick(g, punctuation), pick(g, punctuation)}, text...)
	}
	return text
}

func (g *Generator) script(r repertoire, a alphabet, runs []run) *Script {
	g.scripts++
	return &Script{
		id: g.scripts, charset: r.charset, alphabet: a, runs: runs, setting: pick(g, settings), foreign: g.random.IntN(12) == 0,
		name:  g.characters(r, a, "`", `"`, "'", `\`, ".", " ", "(", ")", "\n"),
		text:  g.characters(r, a, "`", `"`, "'", `\`, `\`, "$", ")", "\n"),
		plain: g.characters(r, a),
	}
}

// Sample returns a script for each character set. Together they send each story in each way.
func (g *Generator) Sample() (scripts []*Script) {
	order := slices.Clone(g.stories)
	g.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	total := len(order) * len(deliveries)
	each := min(len(order), total/len(g.repertoires)+2)
	for i, r := range g.repertoires {
		var runs []run
		for k := i * each; k < (i+1)*each; k++ {
			runs = append(runs, run{order[k%len(order)], deliveries[k/len(order)%len(deliveries)]})
		}
		scripts = append(scripts, g.script(r, pick(g, alphabets), runs))
	}
	return scripts
}

// Cross returns a script with all stories for each character set, alphabet and way of sending. They
// are in random order, except that each round has every character set.
func (g *Generator) Cross() (scripts []*Script) {
	rounds := len(alphabets) * len(deliveries)
	orders := make([][]int, len(g.repertoires))
	for i := range orders {
		orders[i] = g.random.Perm(rounds)
	}
	for round := range rounds {
		for i, r := range g.repertoires {
			k := orders[i][round]
			var runs []run
			for _, s := range g.stories {
				runs = append(runs, run{s, deliveries[k%len(deliveries)]})
			}
			scripts = append(scripts, g.script(r, alphabets[k/len(deliveries)], runs))
		}
	}
	return scripts
}
