package paxos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// MessageKind is the type of a Message.
type MessageKind uint8

// The kinds of messages. A pre-vote asks a member whether it would grant a Prepare. Neither the
// pre-vote nor its response changes any state. A candidate that cannot win thus finds out before it
// has made any member promise a higher ballot.
const (
	MsgPreVote     MessageKind = 1 // pre-vote: asks whether the receiver would promise Ballot
	MsgPreVoteResp MessageKind = 2 // response to MsgPreVote; Reject is set on rejection
	MsgPrepare     MessageKind = 3 // phase 1a: promise Ballot, for all instances from First
	MsgPromise     MessageKind = 4 // phase 1b: Entries accepted from First on; Reject is set on rejection
	MsgAccept      MessageKind = 5 // phase 2a: carries Entries, contiguous from First; also serves as a heartbeat and announces Chosen
	MsgAccepted    MessageKind = 6 // phase 2b: all entries up to the instance in Through are durable on the sender under Ballot
	MsgHandover    MessageKind = 7 // leadership transfer: the leader renounces Ballot and all its earlier ballots in favor of the receiver
	// MsgLearn carries chosen Entries, contiguous from First, and needs no ballot. A MsgLearn
	// without Entries means that the sender has trimmed the requested range; First is then the
	// oldest instance that the sender still has.
	MsgLearn MessageKind = 8
	MsgAsk   MessageKind = 9 // asks any member to send the chosen entries from instance First on, in a MsgLearn
	// MsgRenew and its response renew the lease and carry no log state, so they may overtake
	// entries queued on a busy connection.
	MsgRenew   MessageKind = 10 // the leader of Ballot requests a lease renewal; Sent is the leader's current time
	MsgRenewed MessageKind = 11 // a lease of length Lease is granted to Ballot; Sent is echoed
	// MsgReadIndex and its response let any member serve linearizable reads from its own state; see
	// ReadIndex.
	MsgReadIndex MessageKind = 12 // asks the leader for its chosen instance; Sent is the requester's token
	MsgReadAt    MessageKind = 13 // response to MsgReadIndex: Chosen covers everything acknowledged before the request; Sent is echoed
	// MsgHistory carries data with which members check that their logs agree. The code that runs
	// the Core sends and handles it; the Core itself ignores it.
	MsgHistory MessageKind = 14 // has a single entry, whose data is the sender's report on its log
)

// carriesLease reports whether messages of this kind may carry Message.Lease. On the wire, the
// lease duration takes the place of Message.Consent, which these message kinds do not use.
func (k MessageKind) carriesLease() bool {
	return k == MsgAccept || k == MsgAccepted || k == MsgRenew || k == MsgRenewed
}

var messageNames = [...]string{
	"", "canvass", "opinion", "prepare", "promise", "accept", "accepted", "handover",
	"learn", "ask", "renew", "renewed", "readindex", "readat", "history",
}

// String returns the name of the kind, as used in traces.
func (k MessageKind) String() string {
	if int(k) < len(messageNames) && k > 0 {
		return messageNames[k]
	}
	return fmt.Sprintf("message(%d)", uint8(k))
}

// Reject is the reason for a rejection; zero means that the request was granted.
type Reject uint8

// The reasons for a rejection.
const (
	RejectNone   Reject = 0
	RejectLease  Reject = 1 // another member holds a valid lease, or this node has just started
	RejectBallot Reject = 2 // a higher ballot is promised: see Promised
	RejectBehind Reject = 3 // the candidate lacks chosen instances: see Chosen
	RejectGap    Reject = 4 // entries before First are missing: see Received
	RejectBlank  Reject = 5 // the rejecting member knows no membership yet, so it votes only in a new group's first election
)

var rejectNames = [...]string{"none", "lease", "ballot", "behind", "gap", "blank"}

// String returns the name of the reason, as used in traces.
func (r Reject) String() string {
	if int(r) < len(rejectNames) {
		return rejectNames[r]
	}
	return fmt.Sprintf("reject(%d)", uint8(r))
}

// Message is a message between members. Kind determines which fields are used. A receiver may
// retain Entries; a sender never modifies them after sending.
type Message struct {
	Kind     MessageKind
	Reject   Reject
	Able     bool // in MsgAccepted, MsgRenewed and MsgPreVoteResp: the sender could lead, because its application is healthy
	Guarded  bool // the sender supports MsgHistory, and answers such messages
	From, To NodeID
	Ballot   Ballot // the ballot that the message refers to
	Promised Ballot // in a rejection: the ballot that the sender has promised
	Consent  Ballot // in MsgPreVote and MsgPrepare: the ballot that a leader renounced with MsgHandover; leases granted under that ballot are ignored
	// First is an instance whose meaning depends on the kind of message. In MsgPrepare, MsgPromise,
	// MsgLearn and MsgAsk, it is the start of the range. In MsgAccept, it is the instance of
	// Entries[0], or the next instance to send if there are no entries. In MsgAccepted, it is the
	// leader's next instance to send: normally the instance after the entries of the MsgAccept that
	// is being answered.
	First    Instance
	Through  Instance // in MsgAccepted: all entries up to this instance are durable under Ballot
	Received Instance // in MsgAccepted: all entries up to this instance were received under Ballot, but might not be durable yet
	Chosen   Instance // all entries up to this instance are chosen, as far as the sender knows
	Sent     Time     // in MsgAccept and MsgRenew: the leader's send time, which the response echoes; in MsgReadIndex and MsgReadAt: a token
	// Lease is a lease duration, whose meaning depends on the kind of message.
	//
	// In MsgAccepted and MsgRenewed, it is the duration that the sender grants. The duration counts
	// from when the sender received the request, on the sender's clock.
	//
	// In MsgAccept and MsgRenew, a nonzero value signals that the leader honors the durations that
	// members grant. An older release sends zero and always uses Config.Lease, which must then be
	// the same on all members.
	Lease   time.Duration
	Entries []Entry
}

// Wire layout of a message; all integers are little-endian.
//
//	 0  kind u8 | reject u8 | flags u8 (bit 0 able, bit 1 lease, bit 2 guarded) | version u8
//	 4  number of entries u32
//	 8  from u64 | to u64
//	24  ballot (round u64, node u64) | promised | consent; with flag bit 1, in kinds that
//	    have no consent (accept, accepted, renew, renewed): 56 lease i64, nanoseconds | 0 u64
//	72  first u64 | through u64 | received u64 | chosen u64 | sent u64
//	112 entries: instance u64, ballot round u64, ballot node u64, kind u8, 3 zero bytes, length u32, data
const (
	messageHeader = 112
	entryHeader   = 32

	// The flags of a message.
	flagAble    = 1
	flagLease   = 2
	flagGuarded = 4

	// WireVersion is the version of the message layout.
	WireVersion = 1

	// MaxEntryData is the maximum data size of one entry. The application must split larger values.
	MaxEntryData = 64 << 20
	// MaxMessageEntries is the largest number of entries in one message.
	MaxMessageEntries = 1 << 20
)

// ErrMalformed is wrapped by every error that reports an invalid message, membership or record.
var ErrMalformed = errors.New("malformed")

// ErrUnknownKind means that a message has an unknown kind, because a newer version sent it. The
// decoding error wraps both ErrUnknownKind and ErrMalformed. The receiver drops the message and
// continues.
var ErrUnknownKind = errors.New("unknown kind of message")

// EncodedSize returns the length of the encoded message in bytes.
func (m *Message) EncodedSize() int {
	n := messageHeader
	for i := range m.Entries {
		n += entryHeader + len(m.Entries[i].Data)
	}
	return n
}

// AppendTo appends the encoded message to b.
func (m *Message) AppendTo(b []byte) []byte {
	b = m.appendHead(b)
	for i := range m.Entries {
		b = appendEntry(b, &m.Entries[i])
	}
	return b
}

// Pieces returns b followed by the encoded message, split into several slices. Entry data is not
// copied, so a large message needs no extra memory.
func (m *Message) Pieces(b []byte) [][]byte {
	all := make([]byte, 0, len(b)+messageHeader+entryHeader*len(m.Entries))
	all = m.appendHead(append(all, b...))
	pieces := make([][]byte, 0, 1+2*len(m.Entries))
	from := 0
	for i := range m.Entries {
		all = AppendEntryHeader(all, &m.Entries[i])
		pieces = append(pieces, all[from:], m.Entries[i].Data)
		from = len(all)
	}
	return append(pieces, all[from:])
}

func (m *Message) appendHead(b []byte) []byte {
	le := binary.LittleEndian
	var flags byte
	if m.Able {
		flags |= flagAble
	}
	if m.Guarded {
		flags |= flagGuarded
	}
	consent := m.Consent
	if m.Lease > 0 && m.Kind.carriesLease() {
		flags |= flagLease
		consent = Ballot{Round: uint64(m.Lease)}
	}
	b = append(b, byte(m.Kind), byte(m.Reject), flags, WireVersion)
	b = le.AppendUint32(b, uint32(len(m.Entries)))
	b = le.AppendUint64(b, uint64(m.From))
	b = le.AppendUint64(b, uint64(m.To))
	for _, x := range [...]Ballot{m.Ballot, m.Promised, consent} {
		b = le.AppendUint64(b, x.Round)
		b = le.AppendUint64(b, uint64(x.Node))
	}
	for _, x := range [...]Instance{m.First, m.Through, m.Received, m.Chosen} {
		b = le.AppendUint64(b, uint64(x))
	}
	return le.AppendUint64(b, uint64(m.Sent))
}

func appendEntry(b []byte, e *Entry) []byte {
	return append(AppendEntryHeader(b, e), e.Data...)
}

// AppendEntryHeader is like AppendEntry but omits the data, which the caller must write next. This
// avoids copying large values.
func AppendEntryHeader(b []byte, e *Entry) []byte {
	le := binary.LittleEndian
	b = le.AppendUint64(b, uint64(e.Instance))
	b = le.AppendUint64(b, e.Ballot.Round)
	b = le.AppendUint64(b, uint64(e.Ballot.Node))
	b = append(b, byte(e.Kind), 0, 0, 0)
	return le.AppendUint32(b, uint32(len(e.Data)))
}

// DecodeMessage decodes one message that fills b exactly. The Data of each entry points into b, so
// the caller must not change b afterward.
func DecodeMessage(b []byte) (Message, error) {
	le := binary.LittleEndian
	if len(b) < messageHeader {
		return Message{}, fmt.Errorf("decode message: %d bytes are less than a header: %w", len(b), ErrMalformed)
	}
	if b[3] != WireVersion {
		return Message{}, fmt.Errorf("decode message: version %d, want %d: %w", b[3], WireVersion, ErrMalformed)
	}
	u := func(at int) uint64 { return le.Uint64(b[at:]) }
	bal := func(at int) Ballot { return Ballot{Round: u(at), Node: NodeID(u(at + 8))} }
	m := Message{
		Kind: MessageKind(b[0]), Reject: Reject(b[1]), Able: b[2]&flagAble != 0, Guarded: b[2]&flagGuarded != 0,
		From: NodeID(u(8)), To: NodeID(u(16)),
		Ballot: bal(24), Promised: bal(40), Consent: bal(56),
		First: Instance(u(72)), Through: Instance(u(80)), Received: Instance(u(88)), Chosen: Instance(u(96)),
		Sent: Time(u(104)),
	}
	if b[2]&flagLease != 0 && m.Kind.carriesLease() {
		m.Lease, m.Consent = time.Duration(m.Consent.Round), Ballot{}
		if m.Lease <= 0 || m.Lease > MaxLease {
			return Message{}, fmt.Errorf("decode message: lease of %v: %w", m.Lease, ErrMalformed)
		}
	}
	n := le.Uint32(b[4:])
	rest := b[messageHeader:]
	if n > MaxMessageEntries || int(n) > len(rest)/entryHeader {
		return Message{}, fmt.Errorf("decode message: %d entries in %d bytes: %w", n, len(rest), ErrMalformed)
	}
	if m.Kind > MsgHistory {
		return Message{}, fmt.Errorf("decode message: %w %d: %w", ErrUnknownKind, b[0], ErrMalformed)
	}
	if m.Kind < MsgPreVote {
		return Message{}, fmt.Errorf("decode message: kind %d: %w", b[0], ErrMalformed)
	}
	if n > 0 {
		m.Entries = make([]Entry, 0, n)
	}
	for range n {
		e, r, err := cutEntry(rest)
		if err != nil {
			return Message{}, err
		}
		m.Entries = append(m.Entries, e)
		rest = r
	}
	if len(rest) != 0 {
		return Message{}, fmt.Errorf("decode message: %d bytes left over: %w", len(rest), ErrMalformed)
	}
	return m, nil
}

func cutEntry(b []byte) (Entry, []byte, error) {
	le := binary.LittleEndian
	if len(b) < entryHeader {
		return Entry{}, nil, fmt.Errorf("decode entry: truncated: %w", ErrMalformed)
	}
	n := le.Uint32(b[28:])
	if n > MaxEntryData || int(n) > len(b)-entryHeader {
		return Entry{}, nil, fmt.Errorf("decode entry: %d bytes of data: %w", n, ErrMalformed)
	}
	e := Entry{
		Instance: Instance(le.Uint64(b)),
		Ballot:   Ballot{Round: le.Uint64(b[8:]), Node: NodeID(le.Uint64(b[16:]))},
		Kind:     EntryKind(b[24]),
	}
	if e.Kind < Noop || e.Kind > Membership {
		return Entry{}, nil, fmt.Errorf("decode entry: kind %d: %w", b[24], ErrMalformed)
	}
	if n > 0 {
		e.Data = b[entryHeader : entryHeader+n : entryHeader+n]
	}
	return e, b[entryHeader+n:], nil
}

// AppendEntry appends the encoded entry to b, in the layout used on the wire and
// in the log.
func AppendEntry(b []byte, e Entry) []byte { return appendEntry(b, &e) }

// DecodeEntry decodes one entry that fills b exactly. The entry's Data points into b.
func DecodeEntry(b []byte) (Entry, error) {
	e, rest, err := cutEntry(b)
	if err == nil && len(rest) != 0 {
		err = fmt.Errorf("decode entry: %d bytes left over: %w", len(rest), ErrMalformed)
	}
	return e, err
}
