package events

import (
	"fmt"
	"time"
)

// Evidence is what a node has found out about its own failure. It contains no row data.
type Evidence struct {
	// Signal has ended mysqld, for example "signal 11 (SIGSEGV)".
	Signal string `json:"signal,omitempty"`
	// OutOfMemory is true if the kernel has killed mysqld for lack of memory.
	OutOfMemory bool `json:"out_of_memory,omitempty"`
	// Overload describes the machine's load, if the machine was short of CPU time.
	Overload string `json:"overload,omitempty"`
	// Suspects are statements that were running: the proven cause, if any, and then the longest ones.
	Suspects []Suspect `json:"suspects,omitempty"`
}

// Suspect is a statement that was running when its server failed.
type Suspect struct {
	// Statement has no values.
	Statement string `json:"statement"`
	// Account is the user name and the client's address.
	Account string        `json:"account"`
	Took    time.Duration `json:"took_ns"`
	// Sessions is the number of the user's sessions that were running such a statement.
	Sessions int `json:"sessions"`
	// Proof says why the statement is known to have caused the failure. It is absent if the statement was merely running.
	Proof string `json:"proof,omitempty"`
}

// The limits of Evidence, which keep an event below MaxEventSize even if JSON escapes each byte.
const (
	MaxSuspects         = 5
	MaxSuspectStatement = 300
)

// IsEmpty reports whether nothing was found.
func (e *Evidence) IsEmpty() bool { return e.Signal == "" && e.Overload == "" && len(e.Suspects) == 0 }

// write calls line for each finding. The receiver may be nil.
func (e *Evidence) write(line func(key, format string, args ...any)) {
	switch {
	case e == nil:
		return
	case e.OutOfMemory:
		line("exit", "%s from the kernel's OOM killer: out of memory", e.Signal)
	case e.Signal != "":
		line("exit", "%s", e.Signal)
	}
	if e.Overload != "" {
		line("machine", "overloaded: %s", e.Overload)
	}
	for _, s := range e.Suspects {
		facts := fmt.Sprintf("%s, for %s", s.Account, round(s.Took))
		if s.Sessions > 1 {
			facts += fmt.Sprintf(", in %d sessions", s.Sessions)
		}
		if s.Proof == "" {
			line("running", "%s (%s)", s.Statement, facts)
		} else {
			line("statement", "%s (%s): %s", s.Statement, facts, s.Proof)
		}
	}
}
