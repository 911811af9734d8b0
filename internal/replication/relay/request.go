package relay

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ErrProtocol is wrapped by errors that report a violation of the client protocol.
var ErrProtocol = errors.New("unexpected packet")

const (
	dumpHeartbeatV2 = 1 << 1 // the replica understands version 2 heartbeats

	firstEventPos = 4
)

// AppendDumpRequest appends COM_BINLOG_DUMP_GTID.
//
//	+-----------+-----------+---------------+------+----------+---------------+----------+
//	| command   | flags u16 | server id u32 | file | position | size of set   | GTID set |
//	| u8 = 0x1e |           |               | (u32 | u64      | u32           |          |
//	|           |           |               | + n) |          |               |          |
//	+-----------+-----------+---------------+------+----------+---------------+----------+
func AppendDumpRequest(b []byte, id uint32, set *gtid.Set) []byte {
	le := binary.LittleEndian
	b = append(b, wire.ComBinlogDumpGTID)
	b = le.AppendUint16(b, dumpHeartbeatV2)
	b = le.AppendUint32(b, id)
	b = le.AppendUint32(b, 0)
	b = le.AppendUint64(b, firstEventPos)
	encoded := set.AppendBinary(nil)
	b = le.AppendUint32(b, uint32(len(encoded)))
	return append(b, encoded...)
}

// DumpRequest is a decoded COM_BINLOG_DUMP_GTID.
type DumpRequest struct {
	HeartbeatV2 bool // the replica understands version 2 heartbeats
	ServerID    uint32
	Executed    *gtid.Set
}

// ParseDumpRequest reads COM_BINLOG_DUMP_GTID, the command byte included.
func ParseDumpRequest(b []byte) (DumpRequest, error) {
	le := binary.LittleEndian
	fail := fmt.Errorf("parse dump request: %w", ErrProtocol)
	if len(b) < 11 || b[0] != wire.ComBinlogDumpGTID {
		return DumpRequest{}, fail
	}
	r := DumpRequest{HeartbeatV2: le.Uint16(b[1:])&dumpHeartbeatV2 != 0, ServerID: le.Uint32(b[3:])}
	name := le.Uint32(b[7:])
	if b = b[11:]; uint64(len(b)) < uint64(name)+12 {
		return DumpRequest{}, fail
	}
	b = b[name+8:]
	if n := le.Uint32(b); uint64(n) != uint64(len(b)-4) {
		return DumpRequest{}, fail
	}
	var err error
	if r.Executed, err = gtid.DecodeSet(b[4:]); err != nil {
		return DumpRequest{}, fmt.Errorf("parse dump request: %w", err)
	}
	return r, nil
}
