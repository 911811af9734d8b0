package state_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

const defaultSchema = "shop"

// session calls package state in the same order as the dispatcher of package proxy does.
type session struct {
	recording  *recording
	catalog    *programs.Catalog
	generation uint64 // the number of DDL statements

	caps             uint32
	splits, readOnly bool
	rechecks         bool
	state            state.Session
	command          state.Command
	master, follower *connection
	mirror           state.Mirror
}

// step runs one step of a story, and returns its outcome. These steps are not commands:
//
//	connect OPTION...   begins a new session; see connect
//	switchover          a planned migration: "moved", "stays OBSTACLE" or "ends OBSTACLE"
//	blind-switchover    the same without the Performance Schema
//	crash               the loss of the server: "moved" or "ends OBSTACLE"
//	crash-after SQL     the same after the server has committed the statement, but before it has responded
//	idle                the client pauses: "saved" if the variables of its programs are read
//	ddl SQL             a statement of another session
//	variable NAME       the value that the package knows
//	limit SQL           the time limit of a query that has not run yet
//	classify SQL        what the package tells the proxy's stages about a query that has not run yet
func (s *session) step(line string) string {
	verb, argument, _ := strings.Cut(line, " ")
	if payload := commandOf(verb, argument); payload != nil {
		return s.dispatch(payload)
	}
	switch verb {
	case "connect":
		s.connect(strings.Fields(argument))
	case "switchover", "blind-switchover":
		return s.switchOver(verb == "switchover")
	case "crash":
		return s.resume()
	case "crash-after":
		return s.crashAfter(commandOf("query", argument))
	case "idle":
		if s.state.SavesVariablesWhenIdle(s.catalog) {
			s.recording.check(s.state.SaveVariables(s.master, s.catalog))
			return "saved"
		}
	case "ddl":
		s.recording.administer(argument)
		s.generation++
	case "variable":
		value, _ := s.state.Variable(argument)
		return value
	case "limit":
		s.describe(commandOf("query", argument))
		limit, _ := s.command.TimeLimit()
		return limit.String()
	case "classify":
		return s.classify(commandOf("query", argument))
	default:
		s.recording.t.Fatalf("unknown step %q", line)
	}
	return "ok"
}

// connect takes the options "split" and "read-only" for those ports, "tracking" for a client with
// CLIENT_SESSION_TRACK, "found-rows" for one with CLIENT_FOUND_ROWS, and "eof" for one without
// CLIENT_DEPRECATE_EOF. With "recheck", the master is asked about each state that keeps a read there.
func (s *session) connect(options []string) {
	const multiResults = 1<<17 | 1<<18 // CLIENT_MULTI_RESULTS and CLIENT_PS_MULTI_RESULTS
	s.master.close()
	s.follower.close()
	*s = session{recording: s.recording, catalog: s.catalog, generation: s.generation}
	s.caps = wire.CapLongPassword | wire.CapLongFlag | wire.CapProtocol41 | wire.CapTransactions | wire.CapSecureConnection |
		wire.CapPluginAuth | wire.CapMultiStatements | wire.CapDeprecateEOF | multiResults
	for _, option := range options {
		switch option {
		case "split":
			s.splits = true
		case "recheck":
			s.rechecks = true
		case "read-only":
			s.readOnly = true
		case "tracking":
			s.caps |= wire.CapSessionTrack
		case "found-rows":
			s.caps |= wire.CapFoundRows
		case "eof":
			s.caps &^= wire.CapDeprecateEOF
		default:
			s.recording.t.Fatalf("unknown option %q", option)
		}
	}
	s.master = s.recording.connect(s.caps|wire.CapSessionTrack, defaultSchema)
	s.state.LoggedIn(&protocol.Handshake{
		Config: protocol.Config{Track: true}, Greeting: wire.Greeting{Version: s.master.version},
		Caps: s.caps, Status: wire.StatusAutocommit, Schema: defaultSchema,
	}, state.TrackerSettings{})
	s.state.ShareDefaults(&s.recording.defaults)
	s.state.FollowLog(s)
}

// dispatch runs a client's command. The outcome begins with "follower: " if a follower has answered it,
// with "refused" if the proxy has, and with "ends" if the session must end.
func (s *session) dispatch(payload []byte) string {
	s.describe(payload)
	if s.splits {
		if packets := s.offload(); packets != nil {
			return "follower: " + s.describeResponse(payload, packets)
		}
	}
	translated, err := s.admit()
	if refusal, ok := errors.AsType[*wire.Error](err); ok {
		if err = s.command.Refuse(s.master, refusal, s.catalog); err == nil {
			return fmt.Sprintf("refused %d", refusal.Code)
		}
	}
	if err != nil {
		return "ends " + err.Error()
	}
	conditions := s.command.Conditions()
	r := s.master.roundTrip(translated, &s.command)
	if len(conditions) > 0 && r.Err == nil {
		r.Payloads = slices.Insert(r.Payloads, len(r.Payloads)-1, conditions...)
	}
	return s.describeResponse(payload, r.Packets())
}

func (s *session) describe(payload []byte) {
	s.state.Describe(&s.command, payload)
	if s.command.NeedsTracking() {
		s.recording.check(s.state.Track(s.master))
		s.state.Describe(&s.command, payload)
	}
}

// admit returns the payload for the master.
func (s *session) admit() ([]byte, error) {
	c := &s.command
	s.state.Sending(s.generation)
	err := c.CheckSession(s.master, s.catalog)
	if err == nil {
		err = c.CheckValues(s.master, s.catalog)
	}
	if err == nil && c.SetsVariablesIndirectly(s.catalog) {
		c.SavesVariablesFirst(s.catalog) // its result depends on the clock, so stories save only when idle
	}
	if err == nil {
		err = c.RestoreValues(s.master)
	}
	if err == nil && s.readOnly {
		err = c.RefuseWrites(s.master, s.catalog, false, s.master.inventory)
	}
	if err != nil {
		return nil, err
	}
	return c.Send()
}

// offload returns a follower's response to the command, or nil if the master must run it.
func (s *session) offload() []byte {
	o, why := s.command.Offload(s.catalog, s)
	if o != nil {
		if packets := s.tryFollower(o); packets != nil {
			return packets
		}
	}
	if s.rechecks && (why == placement.Held || why == placement.UnknownState) {
		s.recording.check(s.command.Recheck(s.master, s.master.inventory(), s.catalog))
	}
	if protocol.HasResponse(s.command.Code()) {
		_, err := s.command.CatchUp(s.master)
		s.recording.check(err)
	}
	return nil
}

// Generation implements state.Definitions.
func (s *session) Generation() uint64 { return s.generation }

// Redefined implements state.Definitions.
func (s *session) Redefined(_ []statement.Name, generation uint64) bool {
	return generation != s.generation
}

// RedefinedAfter implements state.Redefinitions. The log of a story has only DDL.
func (s *session) RedefinedAfter(_ []statement.Name, position uint64) bool {
	return position != s.generation
}

func (s *session) tryFollower(o *state.Offload) []byte {
	const logPosition = 1
	check := s.recording.check
	if s.follower == nil || !s.mirror.Serves(o) {
		s.follower.close()
		s.follower, s.mirror = s.recording.connect(s.caps&^wire.CapSessionTrack, ""), state.Mirror{}
	}
	check(s.mirror.Update(s.follower, o))
	payload, err := s.mirror.Command(s.follower, o)
	check(err)
	r := s.follower.roundTrip(payload, nil)
	if r.Err != nil {
		return nil
	}
	answer, why, err := o.Examine(s.follower, r)
	if why == "" && err == nil {
		why, err = o.Join(s.master, &s.mirror, answer, logPosition)
	}
	check(err)
	if why != "" {
		return nil
	}
	return o.Finish(answer)
}

func (s *session) switchOver(inspects bool) string {
	if err := s.state.Settle(s.master); err != nil {
		return "stays " + err.Error()
	}
	var inventory *state.Inventory
	if inspects {
		inventory = s.master.inventory()
	}
	if err := s.state.Review(s.recording.t.Context(), inventory, s.catalog); err != nil {
		return "stays " + err.Error()
	}
	if err := s.state.Capture(s.master, inventory); err != nil {
		return "ends " + err.Error()
	}
	return s.resume()
}

// resume continues the session on another server.
func (s *session) resume() string {
	s.master.close()
	err := s.state.Check()
	if err == nil {
		err = s.state.CheckPrograms(s.recording.t.Context(), s.catalog)
	}
	if err == nil {
		s.master = s.recording.connect(s.master.caps, "")
		err = s.state.Restore(s.master)
	}
	if err != nil {
		return "ends " + err.Error()
	}
	return "moved"
}

func (s *session) crashAfter(payload []byte) string {
	s.describe(payload)
	translated, err := s.admit()
	s.recording.check(err)
	r := s.master.roundTrip(translated, nil)
	if r.Err != nil {
		return fmt.Sprintf("error %d", r.Err.Code)
	}
	s.command.Committed(&r.Result, true) // the proxy takes the result from the replicated log
	return s.resume()
}

func (s *session) classify(payload []byte) string {
	s.describe(payload)
	c := &s.command
	var properties []string
	for name, holds := range map[string]bool{
		"hides-interruption": c.HidesInterruption(s.catalog),
		"may-kill":           c.MayKill(s.catalog),
		"needs-this-server":  c.NeedsThisServer(),
		"only-reads":         c.OnlyReads(s.catalog),
		"shows-create-table": c.ShowsCreateTable(),
		"shows-grants":       c.ShowsGrants(),
	} {
		if holds {
			properties = append(properties, name)
		}
	}
	slices.Sort(properties)
	return cmp.Or(strings.Join(properties, " "), "nothing")
}
