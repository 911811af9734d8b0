package sessiondiff

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// statusReadOnly is SERVER_STATUS_IN_TRANS_READONLY.
const statusReadOnly = 0x2000

// tolerance lists the permitted deviations of a response.
type tolerance struct {
	rebuilt bool // the master failed during the command, so the proxy may have rebuilt the OK packet from the log
	tracker bool // a session migration or a proxy error has discarded pending session tracker data
	// The next two fields cover the cases in which the proxy and a stock server legitimately report
	// different transaction states (session_track_transaction_info).
	//
	// The field unrequested is true if the session has not enabled tracking, or enabled it while a
	// transaction was open. In these cases, a stock server reports the state of explicit
	// transactions, but the proxy omits those reports.
	//
	// The field assigned is true if the session may have enabled tracking inside a transaction. The
	// proxy's report then includes the start of that transaction, but a stock server's does not.
	unrequested, assigned bool
	// The field leftover is true if the session started a transaction with characteristics, such as
	// READ ONLY, before it enabled session_track_transaction_info. A stock server keeps those
	// characteristics in its tracker until a later transaction ends. The OK packet that ends the
	// later transaction then has an extra, empty item in its session state information.
	leftover bool
	// The field inherits is true if the command calls a procedure that does not set the
	// affected-rows count. The response to the CALL then repeats the count of the previous
	// statement. If the session has migrated, the response may report 0 instead.
	inherits bool
	// The field selects is true if the command selects a default schema (USE or COM_INIT_DB). An OK
	// packet can report the default schema. After a session migration, the test compares that
	// report only for these two commands. Other commands can get extra reports: MySQL also reports
	// the schema when it loads a stored routine, and a migrated session must load its routines
	// again.
	selects  bool
	fromLog  bool // an earlier response may have been rebuilt from the log
	migrated bool // a fault has begun, so the session may have migrated
	repeats  bool // true if the command's response repeats the warning count of the previous statement
	// inDoubt is true from an error until a response has the stock server's transaction flags. An ERR packet does not
	// show whether a transaction is open, so after a migration the proxy must assume that one was lost.
	inDoubt bool
	// The proxy's refusals have the stock server's error code, but name a remedy. The field reworded holds
	// the two messages of the last such error. A row that repeats the error must have the message that the
	// session has received.
	reworded struct{ stock, proxy string }
}

// noteErrors records whether a command has failed, and the messages of one that the proxy has refused.
func (t *tolerance) noteErrors(want, got response) {
	showsFlags := slices.ContainsFunc(got.packets, func(p packet) bool { return p.kind == "OK" || p.kind == "EOF" })
	t.inDoubt = got.err != nil || (t.inDoubt && (!showsFlags || got.inTransaction() != want.inTransaction()))
	if message := got.serverError().message; strings.HasPrefix(message, "phxsql: ") {
		t.reworded.stock = strconv.Quote(want.serverError().message)
		t.reworded.proxy = strconv.Quote(message)
	}
}

var (
	transactionReports = regexp.MustCompile(` ?[45]:"[^"]*"`)
	schemaReport       = regexp.MustCompile(` ?1:"[^"]*"`)
	emptyReport        = regexp.MustCompile(` ?4:"\\x00"`)
	variableColumn     = regexp.MustCompile(`^\["def" "" "" "" "@[^@]`)
	rowField           = regexp.MustCompile(`NULL|"(?:[^"\\]|\\.)*"`)
)

func without(p packet, reports *regexp.Regexp) packet {
	if p.tracker = strings.TrimSpace(reports.ReplaceAllString(p.tracker, "")); p.tracker == "" {
		p.status &^= statusStateChanged
	}
	return p
}

// pair holds the stock server's packet and the cluster's while they are adjusted.
type pair struct {
	tolerance
	want, got   packet
	sameTracker bool   // the tracker data was equal before any adjustment
	ignored     uint64 // status flags
}

// adjustment removes one permitted deviation from a pair.
type adjustment struct {
	kind  *exception.Kind
	apply func(*pair)
}

// adjustments are applied in this order.
var adjustments = []adjustment{
	{exception.SlowFlag, (*pair).slowFlag},
	{exception.RewordedRefusal, (*pair).rewordedRefusal},
	{exception.LostTrackerData, (*pair).lostTrackerData},
	{exception.ExtraSchemaReport, (*pair).extraSchemaReport},
	{exception.EmptyTrackerReport, (*pair).emptyItem},
	{exception.LeftoverCharacteristics, (*pair).leftoverCharacteristics},
	{exception.UnrequestedTransactionState, (*pair).unrequestedState},
	{exception.LateTransactionTracking, (*pair).lateTracking},
	{exception.EmptyTrackerReport, (*pair).flagWithoutItem},
	{exception.LowerWarningCount, (*pair).lowerWarningCount},
	{exception.DoubtfulTransaction, (*pair).doubtfulTransaction},
	{exception.LostAffectedRows, (*pair).lostAffectedRows},
	{exception.RebuiltOK, (*pair).rebuiltOK},
}

func (t tolerance) apply(list []adjustment, want, got packet) (packet, packet) {
	p := pair{tolerance: t, want: want, got: got}
	p.sameTracker = want.tracker == got.tracker && want.status&statusStateChanged == got.status&statusStateChanged
	for _, a := range list {
		a.apply(&p)
	}
	p.want.status &^= p.ignored
	p.got.status &^= p.ignored
	return p.want, p.got
}

func (p *pair) slowFlag() { p.ignored |= statusSlow }

func (p *pair) rewordedRefusal() {
	if p.want.kind == "row" && p.reworded.stock != "" {
		p.want.text = strings.Replace(p.want.text, p.reworded.stock, p.reworded.proxy, 1)
	}
}

func (p *pair) lostTrackerData() {
	if p.tracker {
		p.want.tracker = p.got.tracker
		p.ignored |= statusStateChanged
	}
}

func (p *pair) extraSchemaReport() {
	if p.migrated && !p.selects {
		p.want, p.got = without(p.want, schemaReport), without(p.got, schemaReport)
	}
}

// emptyItem ignores an empty tracker report, which the server may repeat although nothing changed.
func (p *pair) emptyItem() {
	if p.migrated || p.leftover {
		p.want, p.got = without(p.want, emptyReport), without(p.got, emptyReport)
	}
}

func (p *pair) leftoverCharacteristics() {
	if p.leftover && p.want.status&statusReadOnly == 0 { // the stock server's report contradicts its own status flag
		p.want.tracker = strings.Replace(p.want.tracker, `\x1cSTART TRANSACTION READ ONLY;`, `\x12START TRANSACTION;`, 1)
	}
}

func (p *pair) unrequestedState() {
	if p.unrequested {
		p.want = without(p.want, transactionReports)
	}
}

func (p *pair) lateTracking() {
	if p.unrequested && (p.assigned || p.sameTracker) {
		p.got = without(p.got, transactionReports)
	}
}

// flagWithoutItem lets the stock server set the state-changed flag without a tracker report.
func (p *pair) flagWithoutItem() {
	if p.want.tracker == "" && p.got.status&statusStateChanged == 0 {
		p.ignored |= statusStateChanged
	}
}

// lowerWarningCount accepts a lost warning count: neither an ERR packet nor the log contains it.
func (p *pair) lowerWarningCount() {
	if p.migrated && p.repeats && (p.got.warnings > 0 || p.fromLog) {
		p.want.warnings = min(p.want.warnings, p.got.warnings)
	}
}

func (p *pair) doubtfulTransaction() {
	if p.migrated && p.inDoubt && p.got.status&statusInTransaction != 0 {
		p.ignored |= statusInTransaction
	}
}

func (p *pair) lostAffectedRows() {
	if p.migrated && p.inherits && p.got.affected == 0 {
		p.want.affected = 0
	}
}

func (p *pair) rebuiltOK() {
	if !p.rebuilt || p.got.kind != "OK" || p.got.warnings != 0 || p.got.status&statusIndexUsage != 0 {
		return
	}
	p.want.warnings = 0
	p.ignored |= statusIndexUsage
	if p.got.tracker == "" {
		p.want.tracker = ""
		p.ignored |= statusStateChanged
	}
	if p.got.info == "" {
		p.want.info = ""
	}
}
