package rebuild

import (
	"encoding/json"
	"fmt"

	"github.com/phxsql/phxsql/internal/replication/journal"
)

// EncodeBase encodes a journal base in the format of journal.json, without a log identity.
func EncodeBase(b journal.Base) ([]byte, error) {
	text, err := json.Marshal(toBaseFile(b, ""))
	if err != nil {
		return nil, fmt.Errorf("encode journal base: %w", err)
	}
	return text, nil
}

// DecodeBase decodes the output of EncodeBase.
func DecodeBase(text []byte) (journal.Base, error) {
	var f baseFile
	if err := json.Unmarshal(text, &f); err != nil {
		return journal.Base{}, fmt.Errorf("read journal base: %w", err)
	}
	return f.base()
}
