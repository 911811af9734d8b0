// Package replaydiff checks that transactions that continue on a new master behave as on one server.
//
// Generate returns a Schedule: the interleaved statements of a few sessions that share their tables. A Run executes
// it on a cluster, whose master the caller changes at the schedule's fault. Reference.Judge then looks for an execution
// on a stock server with the same responses, lock waits and final rows. Class lists the executions that it considers.
// GenerateReacting adds clients that ignore errors, catch them or repeat their transactions, as libraries do,
// and clients that use a row lock as a mutex.
//
// A Cancellation has a client that times out or is killed while the master changes. Its outcome depends on timing, so
// it is judged by a model of one server instead.
//
// The package starts no server, injects no fault, and shares no code with the proxy.
package replaydiff

import (
	"fmt"
	"strings"
)

// Schedule is a test case. In its SQL, "$" stands for the name of a run, which makes all object names unique.
type Schedule struct {
	defaults Defaults
	setup    []string
	tables   []string
	sessions []sessionPlan
	steps    []step
	fault    int // the number of steps before the fault
	// transfers is empty if all clients are orderly.
	transfers []transfer
}

// Witness is the value of Client.Node for a witness.
const Witness = 3

// MoveToWitness connects the clients of a node to a witness instead.
func (s *Schedule) MoveToWitness(node int) {
	for i := range s.sessions {
		s.sessions[i].moveToWitness(node)
	}
}

// Client describes how a session connects.
type Client struct {
	Node      int  // 0 is the master before the fault, 1 and 2 are its followers, and 3 is a witness
	Split     bool // the session uses the splitting port
	FoundRows bool // the session sets CLIENT_FOUND_ROWS
	Batches   bool // the session sets CLIENT_MULTI_STATEMENTS
}

func (c *Client) moveToWitness(node int) {
	if c.Node == node {
		c.Node = Witness
	}
}

type sessionPlan struct {
	Client
	kind     Kind
	settings []string
}

// protocol is a way to send a statement.
type protocol string

const (
	plainText       protocol = ""
	preparedAtUse   protocol = "prepared"
	preparedAtLogin protocol = "prepared at login"
	preparedWithSQL protocol = "PREPARE and EXECUTE"
	prepareOnly     protocol = "prepared, but not executed"
	pingOnly        protocol = "COM_PING"
	setOption       protocol = "COM_SET_OPTION"
)

const showWarnings = "SHOW WARNINGS"

// effect classifies statements.
type effect int

const (
	control effect = iota
	plainRead
	lockingRead
	write
	namedLock
	inspection // a read of a table's definition
)

// reportedID is an argument that stands for the last insert ID that the session has received in its transaction.
const reportedID = -1

// step is a statement of a session.
type step struct {
	session  int
	sql      string
	args     []int
	protocol protocol
	effect   effect
	longData bool // the first argument stands for a text that exceeds maxPacket by that many bytes
	// These statements share the text of a batch with the step. They never wait or fail; see count.
	before, after string

	transaction  int // 0 outside a transaction
	begins, ends bool
	isolation    string

	// These fields describe the control flow of a reacting client.
	transfer       int
	afterFailureOf int // the step is sent only if the client has given up this transaction
	ignoresError   bool
	block          int // 0 outside a nested block
	role           blockRole

	expectsWarnings bool // the step is a SHOW WARNINGS after a statement that is likely to have some
	generates       bool // the server chooses the IDs of new rows
	upsert          bool // the insert ID can be that of an existing row
	consecutive     int  // the number of IDs that a client derives from the insert ID
}

// leavesEmpty reports whether a transaction has still done nothing after the step.
func (s step) leavesEmpty() bool { return s.effect == control && !s.usesSavepoint() }

// mayTakeSnapshot includes writes, which can read through a view, a trigger or a routine.
func (s step) mayTakeSnapshot() bool {
	return s.isolation == repeatableRead && (s.effect == plainRead || s.effect == inspection || s.effect == write || s.category() == readingProgram)
}

// locksRows reports whether the step asks for a lock on the rows of a shared table.
func (s step) locksRows() bool {
	switch s.effect {
	case write:
		return !strings.Contains(s.sql, "TEMPORARY TABLE")
	case lockingRead:
		return s.category() != readingProgram
	}
	return s.effect == plainRead && s.isolation == serializable
}

func (s step) usesSavepoint() bool {
	return strings.Contains(s.sql, "SAVEPOINT") || strings.HasPrefix(s.sql, "ROLLBACK TO")
}

// keepsWarnings reports whether the warnings of the previous statement remain after the step.
func (s step) keepsWarnings() bool { return s.sql == showWarnings || s.protocol == pingOnly }

// conditional reports whether the step is sent only after an error.
func (s step) conditional() bool { return s.afterFailureOf != 0 || s.role == catchesError }

func (s step) readsLastInsertID() bool { return strings.Contains(s.sql, "LAST_INSERT_ID()") }

// arguments returns the values of the parameters.
func (s step) arguments(reported any) (values []any) {
	for i, arg := range s.args {
		switch {
		case arg == reportedID:
			values = append(values, reported)
		case i == 0 && s.longData:
			values = append(values, strings.Repeat("x", maxPacket+arg))
		default:
			values = append(values, arg)
		}
	}
	return values
}

// text returns the statement with literals in place of its parameters.
func (s step) text(reported any) string {
	text := s.sql
	s.longData = false
	for _, value := range s.arguments(reported) {
		text = strings.Replace(text, "?", fmt.Sprint(value), 1)
	}
	return s.before + text + s.after
}

// count returns a statement that changes a row of the step's session, so that the final rows show how often it has run.
func (s step) count(change int) string {
	return fmt.Sprintf("UPDATE $_counts SET v = v + %d WHERE id = %d", change, s.session)
}
