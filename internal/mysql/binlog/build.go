package binlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// magic is the first four bytes of every binary log file.
const magic = "\xfebin"

// MagicSize is the offset of the first event in a file.
const MagicSize = len(magic)

// HasMagic reports whether the beginning of a file is that of an unencrypted binary or relay log.
func HasMagic(head []byte) bool { return len(head) >= MagicSize && string(head[:MagicSize]) == magic }

// postHeaderLengths are the post-header lengths of event types 1 to 42, as MySQL 8.4 and 9.x write
// them. Types 41 and 42 (heartbeat v2, tagged GTID) have no post-header.
var postHeaderLengths = [42]byte{
	0, 13, 0, 8, 0, 0, 0, 0, // 1-8
	4, 0, 4, 0, 0, 0, 99, 0, // 9-16
	4, 26, 8, 0, 0, 0, 0, 0, // 17-24
	0, 2, 0, 0, 0, 10, 10, 10, // 25-32
	42, 42, 0, 18, 52, 0, 10, 40, // 33-40
	0, 0, // 41-42
}

const (
	serverVersionSize = 50
	checksumCRC32     = 1 // the ID of CRC32, the only checksum algorithm
)

// open starts a new event by appending its header, whose size field is not known yet. It also
// returns the offset of the event in b. The caller appends the body, and then calls seal.
func open(b []byte, h Header) ([]byte, int) {
	return h.appendTo(b), len(b)
}

// Seal completes the event that begins at b[start]: it fills in the size and end position, and
// appends the CRC32. The parameter pos is the event's offset in its binary log file, or 0 if the
// event belongs to no file.
func Seal(b []byte, start int, pos uint32) []byte {
	le := binary.LittleEndian
	size := uint32(len(b) - start + ChecksumSize)
	le.PutUint32(b[start+9:], size)
	if pos != 0 {
		le.PutUint32(b[start+13:], pos+size)
	}
	event := b[start:]
	sum := crc32.ChecksumIEEE(event)
	if Type(event[4]) == FormatDescription && event[17]&byte(FlagInUse) != 0 {
		sum = inUseChecksum(event)
	}
	return le.AppendUint32(b, sum)
}

// AppendFormatDescription appends the event that describes the encoding of all later events. The
// parameter position is the event's offset in its file, or 0 if the event is generated for a
// connection. The parameter created is the file's creation time. If that time is nonzero, a replica
// assumes that the source has restarted. Pass the zero time to prevent this.
//
//	+---------+----------------+---------+-------------+---------------------+----------+-------+
//	| version | server version | created | header size | post-header lengths | checksum | CRC32 |
//	| u16 = 4 | 50 bytes, 0-   | u32     | u8 = 19     | u8 for each type    | u8 = 1   | u32   |
//	|         | padded         |         |             | from 1 to 42        | (CRC32)  |       |
//	+---------+----------------+---------+-------------+---------------------+----------+-------+
func AppendFormatDescription(b []byte, serverVersion string, serverID uint32, now, created time.Time, position uint32, flags uint16) []byte {
	h := Header{Timestamp: unix(now), Type: FormatDescription, ServerID: serverID, Flags: flags}
	b, start := open(b, h)
	b = binary.LittleEndian.AppendUint16(b, 4)
	var version [serverVersionSize]byte
	copy(version[:serverVersionSize-1], serverVersion)
	b = append(b, version[:]...)
	b = binary.LittleEndian.AppendUint32(b, unix(created))
	b = append(b, HeaderSize)
	b = append(b, postHeaderLengths[:]...)
	b = append(b, checksumCRC32)
	return Seal(b, start, position)
}

// AppendPreviousGTIDs appends the event that lists the GTIDs of all earlier binary log files. The
// GTID set must be in MySQL's binary encoding; an empty set is 8 zero bytes.
func AppendPreviousGTIDs(b []byte, set []byte, serverID uint32, now time.Time, position uint32) []byte {
	h := Header{Timestamp: unix(now), Type: PreviousGTIDs, ServerID: serverID, Flags: FlagIgnorable}
	b, start := open(b, h)
	b = append(b, set...)
	return Seal(b, start, position)
}

// RestartFile returns the contents of a binary log file that makes a starting server roll back
// every prepared transaction. The file is marked as in use, so that crash recovery reads it. It
// contains no transactions, so recovery finds none to commit.
//
//	magic | format description, in use | previous GTIDs, empty     (158 bytes)
//
// A server that starts with this file takes its GTID set only from the storage engine. The
// parameter serverVersion is @@version, and is truncated to 49 bytes.
func RestartFile(serverVersion string, serverID uint32, now time.Time) []byte {
	b := make([]byte, 0, 160)
	b = append(b, magic...)
	b = AppendFormatDescription(b, serverVersion, serverID, now, now, uint32(len(b)), FlagInUse)
	return AppendPreviousGTIDs(b, make([]byte, 8), serverID, now, uint32(len(b)))
}

// XAID identifies an XA transaction.
type XAID struct {
	Format int32
	Global string // at most 64 bytes
	Branch string // at most 64 bytes
}

// String returns the identifier in the form that the server writes, such as X'61',X'62',1.
func (x XAID) String() string {
	return fmt.Sprintf("X'%x',X'%x',%d", x.Global, x.Branch, uint32(x.Format))
}

// PreparedFile returns the contents of a binary log file that makes crash recovery keep the given
// XA transactions, which must be prepared in the storage engine. A server that starts with this
// file rolls back all other prepared transactions. It treats the kept transactions as if they had
// been prepared locally, and later writes their XA COMMIT or XA ROLLBACK to its binary log. The
// parameter executed is the server's GTID set.
//
//	magic | format description, in use | previous GTIDs: executed
//	for each: GTID | XA START | XA END | XA_PREPARE
//
// Each group of four events tells crash recovery that one transaction was prepared. The function
// recoveryOrder determines the order of the groups. The groups contain no row events. They are
// never sent to a replica, because their GTID has already been executed. This is the body of an
// XA_PREPARE event:
//
//	+-----------+--------+-------------+-------------+--------+--------+
//	| one phase | format | global size | branch size | global | branch |
//	| u8 = 0    | i32    | u32         | u32         |        |        |
//	+-----------+--------+-------------+-------------+--------+--------+
func PreparedFile(serverVersion string, serverID uint32, now time.Time, executed *gtid.Set, prepared []XAID) ([]byte, error) {
	prepared, err := recoveryOrder(prepared)
	if err != nil {
		return nil, err
	}
	b := append([]byte(nil), magic...)
	b = AppendFormatDescription(b, serverVersion, serverID, now, now, uint32(len(b)), FlagInUse)
	b = AppendPreviousGTIDs(b, executed.AppendBinary(nil), serverID, now, uint32(len(b)))
	var g gtid.GTID
	for g = range executed.All() {
		if g.Tag == "" {
			break
		}
	}
	if len(prepared) > 0 && (g.GNO == 0 || g.Tag != "") {
		return nil, errors.New("build binlog of prepared transactions: no untagged GTID has been executed")
	}
	for n, x := range prepared {
		t := Transaction{GTID: g, LastCommitted: int64(n), SequenceNumber: int64(n + 1)}
		group := func(b []byte, at uint32) []byte {
			b = AppendGTID(b, t, serverID, now, at)
			b = appendQuery(b, "XA START "+x.String(), serverID, now, at+uint32(len(b)))
			b = appendQuery(b, "XA END "+x.String(), serverID, now, at+uint32(len(b)))
			le := binary.LittleEndian
			body := le.AppendUint32([]byte{0}, uint32(x.Format))
			body = le.AppendUint32(body, uint32(len(x.Global)))
			body = le.AppendUint32(body, uint32(len(x.Branch)))
			body = append(append(body, x.Global...), x.Branch...)
			return AppendEvent(b, Header{Timestamp: unix(now), Type: XAPrepare, ServerID: serverID}, body, at+uint32(len(b)))
		}
		for size := uint64(1); size != t.Length; { // repeat until stable, because the length includes its own variable-length encoding
			t.Length = size
			size = uint64(len(group(nil, 0)))
		}
		b = append(b, group(nil, uint32(len(b)))...)
	}
	return b, nil
}

func appendQuery(b []byte, sql string, serverID uint32, now time.Time, position uint32) []byte {
	const fixed = 13 // size of the post-header; an empty, NUL-terminated database name follows
	return AppendEvent(b, Header{Timestamp: unix(now), Type: Query, ServerID: serverID}, append(make([]byte, fixed+1), sql...), position)
}

func unix(t time.Time) uint32 {
	if t.IsZero() {
		return 0
	}
	return uint32(t.Unix())
}
