package upstream

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// statement takes a statement. Within a transaction of rows it is one of a few that frame them;
// alone it defines something.
func (r *eventReader) statement(h binlog.Header, head []byte) error {
	t := r.txn
	event, err := r.whole(h, head)
	if err != nil {
		return err
	}
	schema, at, ok := queryParts(event)
	if !ok {
		return fmt.Errorf("read statement: %w", binlog.ErrMalformed)
	}
	text := string(event[at : len(event)-binlog.ChecksumSize])
	if !t.open {
		if t.open = begins(text, "BEGIN", "XA START", "XA BEGIN"); !t.open {
			return r.definition(h, event, schema, at, text)
		}
	} else if t.ended = begins(text, "COMMIT", "ROLLBACK") && !begins(text, "ROLLBACK TO"); !t.ended && begins(text, "INSERT", "UPDATE", "DELETE", "REPLACE", "LOAD", "CALL", "WITH") {
		return fmt.Errorf("%w: %q in place of the rows that it changes; binlog_format must be ROW in all sessions there", ErrUnfit, clip(text))
	}
	_, err = t.body.Write(event)
	return err
}

// definition takes a statement that stands alone, in the form in which members can execute it.
func (r *eventReader) definition(h binlog.Header, event []byte, schema string, at int, text string) error {
	t := r.txn
	t.ended, t.user = true, true
	instead, why := text, ""
	if r.trusted {
		why = rewrite.FollowedCluster(text)
	} else {
		instead, why = rewrite.Followed(schema, text)
	}
	switch {
	case why != "":
		if why != rewrite.Needless {
			t.leftOut = [2]string{clip(hidePassword(text)), why}
		}
		t.empty = true
		return nil
	case instead != text:
		body := append(append([]byte(nil), event[binlog.HeaderSize:at]...), instead...)
		event = binlog.AppendEvent(nil, h, body, 0)
	}
	_, err := t.body.Write(event)
	return err
}

// queryParts finds the schema and the text of a statement's event, whose body is:
//
//	session u32 | seconds u32 | length of the schema u8 | error u16 | length of the status u16
//	| status | schema, NUL | text
func queryParts(event []byte) (schema string, text int, ok bool) {
	const fixed = 13
	b := event[binlog.HeaderSize : len(event)-binlog.ChecksumSize]
	if len(b) < fixed {
		return "", 0, false
	}
	from := fixed + int(binary.LittleEndian.Uint16(b[11:]))
	to := from + int(b[8])
	if to+1 > len(b) {
		return "", 0, false
	}
	return string(b[from:to]), binlog.HeaderSize + to + 1, true
}

// begins reports whether a text begins with one of the words, whatever the case.
func begins(text string, words ...string) bool {
	text = strings.TrimLeft(text, " \t\r\n")
	for _, w := range words {
		if len(text) >= len(w) && strings.EqualFold(text[:len(w)], w) {
			return true
		}
	}
	return false
}

// hidePassword cuts a statement about an account where its password begins.
func hidePassword(text string) string {
	for _, word := range []string{"IDENTIFIED", "PASSWORD"} {
		if i := strings.Index(strings.ToUpper(text), word); i >= 0 {
			text = text[:i] + word + " ..."
		}
	}
	return text
}

// clip keeps a statement short in a message.
func clip(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if r := []rune(text); len(r) > 160 {
		return string(r[:160]) + "..."
	}
	return text
}
