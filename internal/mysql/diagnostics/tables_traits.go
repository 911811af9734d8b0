package diagnostics

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// Traits are the parts of a table's definition on which the response to a write depends. Column names are lowercase.
type Traits struct {
	Exists bool `json:"exists"`
	// AutoIncrement is the name of that column, or "".
	AutoIncrement string `json:"auto_increment"`
	// Keys holds the columns of each unique index, with their data types. A functional key part has neither name nor type.
	Keys []map[string]string `json:"keys"`
	// Cascades is set if a foreign key action can change the table's rows, and SelfCascades if the table is its parent too.
	Cascades     bool `json:"cascades"`
	SelfCascades bool `json:"self_cascades"`
	// InsertTriggers is set if the table has a trigger for INSERT.
	InsertTriggers bool `json:"insert_triggers"`
	// TriggersKeepID is set if there are such triggers, but none can assign the AUTO_INCREMENT column.
	TriggersKeepID bool `json:"triggers_keep_id"`
}

var plainName = regexp.MustCompile(`^\w+$`)

// Traits describes a table. It returns the zero value if the table does not exist.
func (t *Tables) Traits(ctx context.Context, name table.Name) (Traits, error) {
	loader := table.Loader(ctx, t.DB())
	d, err := loader.Table(name)
	if errors.Is(err, schema.ErrNotFound) {
		return Traits{}, nil
	}
	if err != nil {
		return Traits{}, err
	}
	triggers, err := loader.Triggers(name)
	if err != nil {
		return Traits{}, err
	}
	traits := Traits{Exists: true, AutoIncrement: strings.ToLower(d.AutoIncrement())}
	for _, key := range d.UniqueKeys() {
		columns := map[string]string{}
		for _, part := range key.Parts {
			columns[strings.ToLower(part.Column)] = d.Column(part.Column).DataType
		}
		traits.Keys = append(traits.Keys, columns)
	}
	for _, k := range d.ForeignKeys {
		traits.Cascades = traits.Cascades || k.Acts()
		traits.SelfCascades = traits.SelfCascades || (k.Acts() && k.Parent == k.Child)
	}
	triggers = slices.DeleteFunc(triggers, func(p schema.Program) bool { return p.Event != "insert" })
	traits.InsertTriggers = len(triggers) > 0
	if traits.InsertTriggers && plainName.MatchString(traits.AutoIncrement) {
		mention := regexp.MustCompile("(?i)[^a-z_]" + traits.AutoIncrement + "([^a-z_]|$)")
		traits.TriggersKeepID = !slices.ContainsFunc(triggers, func(p schema.Program) bool { return p.Before && (p.Body == "" || mention.MatchString(p.Body)) })
	}
	return traits, nil
}
