package table

import (
	"context"
	"database/sql"
	"fmt"
)

// Key is a unique index.
type Key struct {
	Name    string
	Visible bool // the index is visible to the optimizer
	Parts   []KeyPart
}

// KeyPart is a part of a Key.
type KeyPart struct {
	Column     string // empty for a functional key part
	Descending bool
	Nullable   bool
	Prefix     int // the length of the indexed prefix; 0 if the index holds whole values
}

const keysQuery = `SELECT index_name, TRUE /*!80000 AND is_visible = 'YES' */
	/*M! AND index_type <> 'HASH' */ /*M!100600 AND ignored = 'NO' */,
	COALESCE(column_name, ''), collation <=> 'D', nullable <=> 'YES', COALESCE(sub_part, 0)
	FROM information_schema.statistics WHERE table_schema = ? AND table_name = ? AND non_unique = 0
	ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index`

// Keys returns the unique indexes of a table: the primary key, and then the others by name.
func Keys(ctx context.Context, q Queryer, name Name) (keys []Key, err error) {
	err = Each(ctx, q, keysQuery, []any{name.Schema, name.Name}, func(rows *sql.Rows) error {
		var key Key
		var part KeyPart
		err := rows.Scan(&key.Name, &key.Visible, &part.Column, &part.Descending, &part.Nullable, &part.Prefix)
		if len(keys) == 0 || keys[len(keys)-1].Name != key.Name {
			keys = append(keys, key)
		}
		last := &keys[len(keys)-1]
		last.Parts = append(last.Parts, part)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the unique indexes of %v: %w", name, err)
	}
	return keys, nil
}
