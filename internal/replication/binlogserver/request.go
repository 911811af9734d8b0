package binlogserver

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// parseFileName is the inverse of journal.FileName. It returns false if the name is invalid.
func parseFileName(name string) (uint64, bool) {
	name = name[strings.LastIndexByte(name, '/')+1:] // some tools include the directory
	digits, ok := strings.CutPrefix(name, "binlog.")
	n, err := strconv.ParseUint(digits, 10, 63)
	return n, ok && err == nil && n > 0
}

// Flags of a request.
const (
	flagNonBlock    = 1 << 0 // stop at the end of the log
	flagHeartbeatV2 = 1 << 1 // the reader understands version 2 heartbeats
)

// request is a parsed dump request.
type request struct {
	flags    uint16
	serverID uint32
	file     string           // empty means the first file
	pos      uint64           // at least 4
	executed *gtid.Set        // the reader's GTID set; nil if the reader starts at a file and position
	from     journal.Position // the start position that the file and pos fields resolve to
}

// nonBlocking reports whether the dump stops at the current end of the log. A client requests this with
// flagNonBlock or, as mysqlbinlog does, by sending server ID 0.
func (r *request) nonBlocking() bool { return r.flags&flagNonBlock != 0 || r.serverID == 0 }

// String describes the requested start position.
func (r *request) String() string {
	if r.executed != nil {
		return "after " + r.executed.Abbreviated()
	}
	return fmt.Sprintf("%s:%d", r.file, r.pos)
}

// parseRequest reads the argument of a dump command. The first line below is the layout of
// COM_BINLOG_DUMP, and the second line is the layout of COM_BINLOG_DUMP_GTID:
//
//	position u32 | flags u16 | server id u32 | file name, the rest
//	flags u16 | server id u32 | length u32, file name | position u64 | length u32, GTID set
func parseRequest(command byte, argument []byte) (request, error) {
	c := wire.Cursor{Rest: argument}
	var r request
	if command == wire.ComBinlogDump {
		r = request{pos: uint64(c.U32()), flags: c.U16(), serverID: c.U32()}
		r.file = string(c.Rest)
		c.Rest = nil
	} else {
		r = request{flags: c.U16(), serverID: c.U32()}
		r.file = string(c.Bytes(int(c.U32())))
		if pos := c.Bytes(8); pos != nil {
			r.pos = binary.LittleEndian.Uint64(pos)
		}
		set := c.Bytes(int(c.U32()))
		if c.Bad {
			return r, errRequest
		}
		var err error
		if r.executed, err = gtid.DecodeSet(set); err != nil {
			return r, fmt.Errorf("%w: %w", errRequest, err)
		}
	}
	if c.Bad {
		return r, errRequest
	}
	r.file = strings.TrimRight(r.file, "\x00")
	return r, nil
}
