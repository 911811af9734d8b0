package binlogserver

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// withoutGrantor returns the events of a transaction as readers can execute them. The server notes
// in a GRANT on all schemas who has granted it (GRANT ... AS account WITH ROLE ...). The first
// accounts of a cluster have their rights from the agent, which is in no log: a replica would
// stop. Blanks take the place of that note, so that nothing moves.
//
// The bytes begin with the transaction. They are not changed.
func withoutGrantor(b []byte, agent string) []byte {
	gtid, err := binlog.ParseHeader(b)
	if err != nil || int(gtid.Size) >= len(b) {
		return b
	}
	at := int(gtid.Size)
	h, err := binlog.ParseHeader(b[at:])
	if err != nil || h.Type != binlog.Query || at+int(h.Size) > len(b) {
		return b
	}
	event := b[at : at+int(h.Size)]
	_, text := queryText(event[binlog.HeaderSize : len(event)-binlog.ChecksumSize])
	from := bytes.LastIndex(text, []byte(" AS '"+agent+"'@"))
	if !bytes.HasPrefix(text, []byte("GRANT ")) || from < 0 || !binlog.Verify(event) {
		return b
	}
	b = bytes.Clone(b)
	event = b[at : at+int(h.Size)]
	end := len(event) - binlog.ChecksumSize
	for i := end - len(text) + from; i < end; i++ {
		event[i] = ' '
	}
	binary.LittleEndian.PutUint32(event[end:], crc32.ChecksumIEEE(event[:end]))
	return b
}

// queryText reads the body of a query event: 8 bytes, length of the schema u8, 2 bytes, length of the
// variables u16, variables, schema, 0, text.
func queryText(b []byte) (schema, text []byte) {
	const fixed = 13
	if len(b) < fixed {
		return nil, nil
	}
	n, at := int(b[8]), fixed+int(binary.LittleEndian.Uint16(b[11:]))
	if at+n+1 > len(b) {
		return nil, nil
	}
	return b[at : at+n], b[at+n+1:]
}
