package alter

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// noticeFormat is the version of the notice format. It must be incremented for any change that
// older followers cannot safely ignore.
const noticeFormat = 1

// notice is the master's announcement of an ALTER TABLE statement. It is stored in a log value of
// kind entry.Alter.
type notice struct {
	Format int    `json:"format"`
	ID     string `json:"id"`
	// Ended means that the statement is no longer running on the master. Either the statement has
	// failed, or it has committed and its transaction precedes this notice in the log. If Ended is
	// set, the fields below are omitted.
	Ended bool `json:"ended,omitempty"`

	Schema string `json:"schema,omitempty"`
	Table  string `json:"table,omitempty"`
	// InPlace is true if the statement runs with ALGORITHM=INPLACE. That algorithm takes an
	// exclusive metadata lock twice: to prepare and to commit. The master sets InPlace when it sees
	// the statement running between the two.
	InPlace bool `json:"in_place,omitempty"`
	// BlocksWrites means that the table's rows cannot change until the statement ends.
	BlocksWrites bool                  `json:"blocks_writes,omitempty"`
	Engine       string                `json:"engine,omitempty"` // the master's MySQL version
	Statement    *queryevent.Execution `json:"statement,omitempty"`
}

func (n notice) encode() ([]byte, error) {
	n.Format = noticeFormat
	text, err := json.Marshal(n)
	if err == nil && len(text) > entry.MaxNotice {
		err = errors.New("the statement is too long")
	}
	return text, err
}

func decodeNotice(text []byte) (notice, error) {
	var n notice
	err := json.Unmarshal(text, &n)
	switch {
	case err != nil:
	case n.Format != noticeFormat:
		err = fmt.Errorf("unknown format %d", n.Format)
	case n.Ended:
	case n.Statement == nil:
		err = errors.New("no statement")
	default:
		err = n.Statement.Validate()
	}
	if err != nil {
		return notice{}, fmt.Errorf("decode ALTER TABLE notice: %w", err)
	}
	return n, nil
}

func (n notice) name() string { return n.Schema + "." + n.Table }
