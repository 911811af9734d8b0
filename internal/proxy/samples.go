package proxy

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
)

// Sampled describes the executions of one statement fingerprint in one schema since the last call of
// TakeSamples. Its strings are valid UTF-8.
type Sampled struct {
	// Digest identifies Statement, which is the fingerprint's text, without values. An entry without a Digest
	// has only Count and Skipped: it counts executions whose statement is not known or exceeded a limit.
	Digest    string `json:"digest,omitempty"`
	Schema    string `json:"schema,omitempty"`
	Statement string `json:"statement,omitempty"`
	// Count is the number of executions. It includes those in Skipped, which cannot be rehearsed, by reason.
	Count   uint64            `json:"count"`
	Skipped map[string]uint64 `json:"skipped,omitempty"`
	// Repeats is the number of further executions that had the text, the parameters and the settings of a sample.
	Repeats uint64 `json:"repeats,omitempty"`
	// Samples holds a few executions with different values. It is empty only if all executions are skipped.
	Samples []Sample `json:"samples,omitempty"`
}

// Use says what may be done with a Sample on another connection.
type Use string

// The uses, from the most to the least that is allowed.
const (
	// Run is for a deterministic read. Its results can be compared.
	Run Use = "run"
	// RunOnly is for a harmless read whose values may differ, such as one that calls RAND().
	RunOnly Use = "run_only"
	// Explain is for DML, and for a read that must not be run as it is. It uses no stored function.
	Explain Use = "explain"
	// Prepare is for any other statement.
	Prepare Use = "prepare"
)

// Sample is one statement that has succeeded for a client, with what another connection needs to repeat it.
type Sample struct {
	Use  Use    `json:"use"`
	Why  string `json:"why,omitempty"` // why Use is not Run
	User string `json:"user"`
	// Settings holds the SET statements that give a new connection the session's settings.
	Settings [][]byte `json:"settings,omitempty"`
	// Text is one statement, in the session's character set.
	Text []byte `json:"text"`
	// StandIn, if set, says why Text is not the client's own; see statement.StandIn.
	StandIn string `json:"stand_in,omitempty"`
	// Shape tells apart the executions of a fingerprint that differ in more than values, such as in types or settings.
	Shape statement.Shape `json:"shape,omitempty"`
	// Prepared is set if the client has used the binary protocol, with Params.
	Prepared bool             `json:"prepared,omitempty"`
	Params   []wire.Parameter `json:"params,omitempty"`
}

// TakeSamples turns sampling on until the lease ends. It returns what has been gathered since the last call,
// and forgets it. A lease of 0 turns sampling off. As JSON, the result has less than 4 MiB.
func (p *Proxy) TakeSamples(lease time.Duration) []Sampled {
	s := &p.sampler
	s.mu.Lock()
	defer s.mu.Unlock()
	var taken []Sampled
	for _, e := range s.entries {
		taken = append(taken, e.Sampled)
	}
	if s.rest.Count > 0 {
		taken = append(taken, s.rest)
	}
	s.renew(lease)
	return taken
}

const (
	// Beyond samplesPerStatement, a Sampled takes only samples of other shapes, up to shapesPerStatement.
	samplesPerStatement = 3
	shapesPerStatement  = 32
	// maxSampledSize limits the estimated size of what is kept between two calls of TakeSamples, as JSON. The
	// second half is reserved for the first samples of statements that have never had one, so that frequent
	// statements cannot crowd out rare ones.
	maxSampledSize = 3 << 20
	// maxKnownStatements limits sampler.known. At the limit, the set is cleared.
	maxKnownStatements = 1 << 17
)

// sampler keeps the samples of all sessions.
type sampler struct {
	on atomic.Bool

	mu      sync.Mutex
	expiry  *time.Timer
	entries map[statementKey]*sampledEntry // nil while sampling is off
	rest    Sampled                        // the entry without a digest
	size    int
	known   map[statementKey]struct{} // the statements that have had a sample since sampling was turned on
}

// statementKey is a hash of a schema and a fingerprint.
type statementKey uint64

type sampledEntry struct {
	Sampled
	values []uint64 // a hash of the text, the parameters and the shape of each sample
}

var sampleSeed = maphash.MakeSeed()

func hashOf(text string, b []byte) uint64 {
	return maphash.Comparable(sampleSeed, [2]uint64{maphash.String(sampleSeed, text), maphash.Bytes(sampleSeed, b)})
}

// renew discards all entries, and begins a new lease. The caller holds mu.
func (s *sampler) renew(lease time.Duration) {
	if s.expiry != nil {
		s.expiry.Stop()
	}
	s.entries, s.expiry = nil, nil
	s.rest, s.size = Sampled{}, 0
	s.on.Store(lease > 0)
	if lease <= 0 {
		s.known = nil
		return
	}
	s.entries = map[statementKey]*sampledEntry{}
	if s.known == nil || len(s.known) >= maxKnownStatements {
		s.known = map[statementKey]struct{}{}
	}
	var expiry *time.Timer
	expiry = time.AfterFunc(lease, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.expiry == expiry {
			s.renew(0)
		}
	})
	s.expiry = expiry
}

func (e *Sampled) skip(reason string) {
	if e.Skipped == nil {
		e.Skipped = map[string]uint64{}
	}
	e.Count++
	e.Skipped[reason]++
}

// skip counts an execution whose statement is not known.
func (s *sampler) skip(reason string) {
	if !s.on.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries != nil {
		s.rest.skip(reason)
	}
}

// add counts an execution, and keeps it as a sample if its statement has too few.
func (s *sampler) add(o *offer, programs state.Programs) {
	for f := range fingerprint.Each(o.statement.Text(), o.statement.Mode()) {
		s.addAs(f, o, programs)
		return
	}
}

func (s *sampler) addAs(f fingerprint.Statement, o *offer, programs state.Programs) {
	key, values := statementKey(hashOf(o.execution.Schema, f.General)), hashOf(o.statement.Text(), o.execution.Arguments)+uint64(o.shape)
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entry(key, o.execution.Schema, f); e != nil {
		s.count(e, key, values, o, programs)
	}
}

// hasRoom reports whether something may be added for a statement. The caller holds mu.
func (s *sampler) hasRoom(key statementKey) bool {
	_, known := s.known[key]
	return s.size < maxSampledSize/2 || (!known && s.size < maxSampledSize)
}

// entry returns the entry of a statement. If there is no room for it, entry counts the execution as skipped, and
// returns nil. The caller holds mu.
func (s *sampler) entry(key statementKey, schema string, f fingerprint.Statement) *sampledEntry {
	const overhead = 400 // the digest, the keys and the reasons
	if e := s.entries[key]; e != nil || s.entries == nil {
		return e
	}
	if !s.hasRoom(key) {
		s.rest.skip(skipLimit)
		return nil
	}
	text := string(f.General[:min(len(f.General), fingerprint.MaxLength)])
	e := &sampledEntry{Sampled: Sampled{Digest: f.Digest(), Schema: validText(schema), Statement: validText(text)}}
	s.entries[key] = e
	s.size += overhead + jsonSize(e.Schema) + jsonSize(e.Statement)
	return e
}

// count adds an execution to an entry. The caller holds mu.
func (s *sampler) count(e *sampledEntry, key statementKey, values uint64, o *offer, programs state.Programs) {
	switch {
	case o.skipped != "":
		e.skip(o.skipped)
	case len(e.values) == 0 && e.Count > 0 && !s.hasRoom(key):
		e.skip(skipLimit)
	case slices.Contains(e.values, values):
		e.Count++
		e.Repeats++
	case len(e.values) > 0 && (!e.wants(o.shape) || !s.hasRoom(key)):
		e.Count++
	default:
		sample := o.sample(programs)
		e.Count++
		e.Samples, e.values = append(e.Samples, sample), append(e.values, values)
		s.size += sample.jsonSize()
		s.known[key] = struct{}{}
	}
}

func (e *Sampled) wants(shape statement.Shape) bool {
	known := slices.ContainsFunc(e.Samples, func(s Sample) bool { return s.Shape == shape })
	return len(e.Samples) < samplesPerStatement || (!known && len(e.Samples) < shapesPerStatement)
}

func validText(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// jsonSize returns an upper bound for the size of a text as JSON.
func jsonSize(text string) int {
	const escaped = len(`\u003c`)
	size := 0
	for _, r := range text {
		if r < ' ' || r > '~' || strings.ContainsRune(`<>&"\`, r) {
			size += escaped
		} else {
			size++
		}
	}
	return size
}

// jsonSize returns an upper bound for the size of the sample as JSON, which encodes bytes in base64.
func (s *Sample) jsonSize() int {
	const overhead = 150
	const perSetting, perParam = 8, 56
	size := overhead + jsonSize(s.Why) + jsonSize(s.StandIn) + jsonSize(s.User) + len(s.Text)*4/3
	for _, setting := range s.Settings {
		size += perSetting + len(setting)*4/3
	}
	for _, p := range s.Params {
		size += perParam + len(p.Value)*4/3
	}
	return size
}
