package replicator

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

// content holds the attributes of an object, column or index, such as its type and default value,
// in a form that does not depend on the MySQL release. An attribute is left out if
// information_schema may show it inexactly, as with a default value that is not ASCII.
type content struct {
	attributes map[string]string
	// modified is the Unix time at which a stored program was defined.
	modified int64
}

const (
	columnsQuery = `SELECT table_schema, table_name, column_name, data_type, column_type, is_nullable, COALESCE(collation_name, ''), extra,
		IF(column_default IS NULL, 'N', CONCAT('=', CONVERT(column_default USING utf8mb4))) FROM information_schema.columns`
	programColumns = ", COALESCE(%s, ''), UNIX_TIMESTAMP(%s) DIV 1 FROM information_schema.%s"
)

var programQueries = []string{
	"SELECT LOWER(routine_type), routine_schema, '', routine_name" + fmt.Sprintf(programColumns, "routine_definition", "created", "routines"),
	"SELECT 'trigger', trigger_schema, event_object_table, trigger_name" + fmt.Sprintf(programColumns, "action_statement", "created", "triggers"),
	"SELECT 'event', event_schema, '', event_name" + fmt.Sprintf(programColumns, "event_definition", "last_altered", "events"),
}

var librariesQuery = "SELECT 'library', library_schema, '', library_name" + fmt.Sprintf(programColumns, "library_definition", "created", "libraries")

var (
	displayWidth = regexp.MustCompile(`(int|year)\(\d+\)`)
	// adaptedClauses matches the clauses that the import may rewrite in the body of a stored
	// program.
	adaptedClauses = regexp.MustCompile(`(engine|collate)[\s='"` + "`" + `]*\w+|_(utf8\w*|latin1|binary)\b|\\.`)
	insignificant  = regexp.MustCompile(`[^a-z0-9+*/<>=!-]+`)
	// exactDefaults are the data types whose constant defaults all releases print alike.
	exactDefaults = strings.Fields("tinyint smallint mediumint int bigint decimal char varchar date time datetime enum set")
)

// readContents reads the attributes (see the type content) of the given objects and of their
// databases.
func readContents(ctx context.Context, s table.Session, of map[definition]bool) (map[definition]content, error) {
	all := map[definition]content{}
	columns, err := table.Strings(ctx, s, columnsQuery)
	if err != nil {
		return nil, fmt.Errorf("read column types: %w", err)
	}
	for _, c := range columns {
		if of[definition{"table", c[0], c[1], ""}] {
			all[definition{"column", c[0], c[1], c[2]}] = columnContent(c[3], c[4], c[5], c[6], c[7], c[8])
		}
	}
	queries := programQueries
	if supported, err := catalog.HasLibraries(ctx, s); err != nil {
		return nil, err
	} else if supported {
		queries = append(slices.Clip(queries), librariesQuery)
	}
	for _, query := range queries {
		programs, err := table.Strings(ctx, s, query)
		if err != nil {
			return nil, fmt.Errorf("read stored programs: %w", err)
		}
		for _, p := range programs {
			if d := (definition{p[0], p[1], p[2], p[3]}); of[d] && p[4] != "" { // the body is hidden if a privilege is missing
				modified, _ := strconv.ParseInt(p[5], 10, 64) // 0 for a trigger from before MySQL 5.7
				body := insignificant.ReplaceAllString(adaptedClauses.ReplaceAllString(strings.ToLower(p[4]), ""), "")
				all[d] = content{map[string]string{"body": body}, modified}
			}
		}
	}
	return all, addAttributes(ctx, s, of, all)
}

func columnContent(dataType, columnType, nullable, collation, extra, value string) content {
	exact := func(text string) bool {
		return charset.IsASCII(text) && !strings.ContainsAny(text, "?\\\x00") && collation != "binary"
	}
	hasMembers := dataType == "enum" || dataType == "set"
	has := func(clause string) string {
		return strconv.FormatBool(strings.Contains(strings.ToLower(extra), clause))
	}
	a := map[string]string{"nullability": nullable, "AUTO_INCREMENT attribute": has("auto_increment"), "ON UPDATE clause": has("on update")}
	if !hasMembers {
		a["type"] = strings.Replace(displayWidth.ReplaceAllString(columnType, "$1"), "geometrycollection", "geomcollection", 1)
	} else if exact(columnType) && collation != "" {
		a["type"] = columnType
	}
	if collation != "" {
		a["collation"] = strings.Replace(collation, "utf8_", "utf8mb3_", 1)
	}
	if slices.Contains(exactDefaults, dataType) && exact(value) && !strings.Contains(extra, "GENERATED") && (!hasMembers || collation != "") {
		a["default"] = value
	}
	return content{attributes: a}
}

// differingContents lists the attributes that differ between an object on the source and the same
// object in the cluster. It compares only attributes that both servers report. It ignores the body
// of a stored program whose modification time is later in the cluster than on the source. The later
// time shows that the import created the program, and the import may have adapted the body to the
// cluster's MySQL version.
func differingContents(source, cluster map[definition]content) (differ []mismatch) {
	for d, theirs := range source {
		ours := cluster[d]
		for name, want := range theirs.attributes {
			if got, known := ours.attributes[name]; known && got != want && (name != "body" || ours.modified <= theirs.modified) {
				differ = append(differ, mismatch{d.object(), d.String() + " has a different " + name})
			}
		}
	}
	return differ
}
