package wire

// Capability flags, which both sides announce in the handshake. A capability is in effect only if
// both sides announce it.
const (
	CapLongPassword     = 1 << 0
	CapFoundRows        = 1 << 1 // UPDATE reports the rows matched instead of the rows changed
	CapLongFlag         = 1 << 2
	CapConnectWithDB    = 1 << 3
	CapCompress         = 1 << 5
	CapProtocol41       = 1 << 9
	CapSSL              = 1 << 11
	CapTransactions     = 1 << 13
	CapSecureConnection = 1 << 15
	CapMultiStatements  = 1 << 16
	CapPluginAuth       = 1 << 19
	CapConnectAttrs     = 1 << 20
	CapLenencAuth       = 1 << 21
	CapSessionTrack     = 1 << 23
	CapDeprecateEOF     = 1 << 24
	CapOptionalMetadata = 1 << 25
	CapZstdCompress     = 1 << 26
	CapQueryAttributes  = 1 << 27
)

// Bits of the server's status, which OK and EOF packets carry.
const (
	StatusInTransaction       = 0x0001
	StatusAutocommit          = 0x0002
	StatusMoreResults         = 0x0008
	StatusCursor              = 0x0040
	StatusLastRow             = 0x0080
	StatusNoBackslashEscapes  = 0x0200
	StatusOutParameters       = 0x1000
	StatusReadOnlyTransaction = 0x2000
	StatusStateChanged        = 0x4000

	// StatusOfSession holds the bits that describe the session. The others describe one result.
	StatusOfSession = StatusInTransaction | StatusAutocommit | StatusNoBackslashEscapes | StatusReadOnlyTransaction
)

// Command codes. The code is the first payload byte of a client packet with sequence number 0.
const (
	ComQuit            = 0x01
	ComInitDB          = 0x02
	ComQuery           = 0x03
	ComFieldList       = 0x04
	ComStatistics      = 0x09
	ComKill            = 0x0c
	ComPing            = 0x0e
	ComChangeUser      = 0x11
	ComBinlogDump      = 0x12
	ComRegisterReplica = 0x15
	ComStmtPrepare     = 0x16
	ComStmtExecute     = 0x17
	ComStmtLongData    = 0x18
	ComStmtClose       = 0x19
	ComStmtReset       = 0x1a
	ComSetOption       = 0x1b
	ComStmtFetch       = 0x1c
	ComBinlogDumpGTID  = 0x1e
	ComReset           = 0x1f
	ComClone           = 0x20
)

// CharsetUTF8MB4 is the collation ID of utf8mb4_0900_ai_ci.
const CharsetUTF8MB4 = 255
