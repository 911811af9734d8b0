package binlogserver

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// withoutGrantor returns the events of a transaction in a form that readers can execute. The server
// logs the grantor of a global GRANT (GRANT ... AS account WITH ROLE ...). The first accounts of a
// cluster get their privileges from the agent's account, which is not in the log, so a replica
// would stop. The clause is overwritten with spaces, so that no position changes.
//
// b must start at the beginning of the transaction. It is not modified.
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
