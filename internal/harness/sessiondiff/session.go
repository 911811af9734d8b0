// Package sessiondiff compares client sessions on a cluster with the same sessions on a stock MySQL
// server.
//
// A batch of generated sessions runs on the cluster while the master changes. Each session is then
// replayed on the stock server. If the change of master interrupted a command, the proxy's error
// says whether the command was executed, and the replay executes or skips it accordingly. Responses
// and final data must be equal. The package shares no protocol or SQL code with the proxy.
package sessiondiff

import (
	"fmt"
	"strings"
)

// Capability flags of the client/server protocol.
const (
	capFoundRows        = 1 << 1
	capSchema           = 1 << 3
	capZlib             = 1 << 5
	capIgnoreSpace      = 1 << 8
	capInteractive      = 1 << 10
	capTLS              = 1 << 11
	capMultiStatements  = 1 << 16
	capMultiResults     = 1 << 17
	capPSMultiResults   = 1 << 18
	capSessionTrack     = 1 << 23
	capDeprecateEOF     = 1 << 24
	capOptionalMetadata = 1 << 25
	capZstd             = 1 << 26
	capQueryAttributes  = 1 << 27

	// capAlways holds the capabilities that every session has: LONG_PASSWORD, LONG_FLAG,
	// PROTOCOL_41, TRANSACTIONS, SECURE_CONNECTION and PLUGIN_AUTH.
	capAlways = 1 | 1<<2 | 1<<9 | 1<<13 | 1<<15 | 1<<19
)

type capability struct {
	flag    uint32
	name    string
	percent int // percentage of the sessions that have this capability
}

var capabilities = []capability{
	{capFoundRows, "FOUND_ROWS", 40}, {capSchema, "CONNECT_WITH_DB", 85}, {capTLS, "SSL", 10},
	{capMultiStatements, "MULTI_STATEMENTS", 60}, {capSessionTrack, "SESSION_TRACK", 50},
	{capDeprecateEOF, "DEPRECATE_EOF", 50}, {capOptionalMetadata, "OPTIONAL_RESULTSET_METADATA", 25},
	{capQueryAttributes, "QUERY_ATTRIBUTES", 35},
}

// extendedCapabilities vary only in the sessions of seeds with the bit Extended. Other sessions have
// MULTI_RESULTS and PS_MULTI_RESULTS, and none of the rest.
var extendedCapabilities = []capability{
	{capMultiResults, "MULTI_RESULTS", 90}, {capPSMultiResults, "PS_MULTI_RESULTS", 75},
	{capZlib, "COMPRESS", 12}, {capZstd, "ZSTD_COMPRESSION", 12},
	{capIgnoreSpace, "IGNORE_SPACE", 15}, {capInteractive, "INTERACTIVE", 15},
}

// opcode is the first byte of a command packet. The login is represented by COM_CONNECT.
type opcode byte

const (
	comInitDB     opcode = 0x02
	comQuery      opcode = 0x03
	comConnect    opcode = 0x0b
	comPing       opcode = 0x0e
	comChangeUser opcode = 0x11
	comPrepare    opcode = 0x16
	comExecute    opcode = 0x17
	comLongData   opcode = 0x18
	comClose      opcode = 0x19
	comResetStmt  opcode = 0x1a
	comSetOption  opcode = 0x1b
	comFetch      opcode = 0x1c
	comReset      opcode = 0x1f
)

var opcodeNames = map[opcode]string{
	comInitDB: "INIT_DB", comQuery: "QUERY", comConnect: "LOGIN", comPing: "PING", comChangeUser: "CHANGE_USER",
	comPrepare: "PREPARE", comExecute: "EXECUTE", comLongData: "LONG_DATA", comClose: "CLOSE",
	comResetStmt: "STMT_RESET", comSetOption: "SET_OPTION", comFetch: "FETCH", comReset: "RESET_CONNECTION",
}

// command is one client request. In its text, $s stands for the key of the session's rows.
type command struct {
	op         opcode
	text       string // statement, schema or long data
	user       string
	slot       int      // identifies a prepared statement, from 1
	number     int      // parameter value (0 is NULL), rows to fetch, or option
	bind       byte     // parameter type to bind; 0 keeps the previous type
	cursor     bool     // open a read-only cursor
	attribute  bool     // send a query attribute if the session has the capability
	pipelined  bool     // send before the previous response is read
	readsValue bool     // reads ROW_COUNT(), FOUND_ROWS(), LAST_INSERT_ID() or diagnostics
	partial    []string // queries that each simulate one way in which the command could be partly executed
}

func query(text string) command { return command{op: comQuery, text: text} }

func (c command) String() string {
	words := []string{opcodeNames[c.op]}
	add := func(present bool, word string) {
		if present {
			words = append(words, word)
		}
	}
	add(c.slot != 0, fmt.Sprint("#", c.slot))
	add(c.user != "", c.user)
	add(c.text != "", abbreviate(fmt.Sprintf("%q", c.text), 400))
	add(c.number != 0, fmt.Sprint(c.number))
	add(c.bind != 0, fmt.Sprintf("bind=%#x", c.bind))
	add(c.cursor, "+cursor")
	add(c.attribute, "+attribute")
	add(c.pipelined, "+pipelined")
	return strings.Join(words, " ")
}

// position is the point in a session at which a fault occurs: before or during a given command.
type position struct {
	command int
	during  bool
}

// Session is a generated client session.
type Session struct {
	seed      uint64
	caps      uint32
	node      int       // index into Target.Endpoints
	commands  []command // the first is the login
	positions [2]position
}
