package peers

import (
	"encoding/json"
	"fmt"
)

// Releases up to 1.2 send and read the following features as Boolean fields of the announcement, such as
// "rules":true. Add no more of them; see DeclareFeature.
var (
	// No member is checked for these: every build has notices and leases, and Imports implies follows.
	_ = declareFlag("notices")
	_ = declareFlag("leases")
	_ = declareFlag("follows")

	AnyOption        = declareFlag("any_option")        // any mysqld option as a cluster setting
	FileOptions      = declareFlag("file_options")      // also those with "_file" or "_dir" in the name, unless they are paths
	Globals          = declareFlag("globals")           // engine.max_connections and validate_password
	RowLimit         = declareFlag("row_limit")         // flow.max_transaction_rows
	AccessLog        = declareFlag("access_log")        // the settings of the access log
	Pauses           = declareFlag("pauses")            // pausing failover
	Imports          = declareFlag("filters")           // replication from an external server, with filters
	RestrictsAccess  = declareFlag("closes")            // admin.open_metrics and require_secure_transport
	KeepsReaders     = declareFlag("keeps_readers")     // retaining the log for registered readers
	ReportsPosition  = declareFlag("tells_place")       // reporting the log position to members that forward sessions
	DrainNotices     = declareFlag("drain_notices")     // version 4 of the hop header
	ReadHops         = declareFlag("read_hops")         // forwarding to the read-only port, and the section read_port
	Links            = declareFlag("links")             // version 5 of the hop header, and confirming reads as the master
	SingleReads      = declareFlag("single_reads")      // a query on a link with a single command of the proxy's own
	Rules            = declareFlag("rules")             // rules that limit statements
	ExtendedRules    = declareFlag("extended_rules")    // rules for reads, writes and very long statements; general fingerprints
	ConvertsGrants   = declareFlag("converts_grants")   // protecting the mysql schema without partial revokes
	ReadOnlyMode     = declareFlag("read_only_mode")    // the cluster's read-only mode
	RetentionPeriods = declareFlag("retention_periods") // log.keep_for, backup schedules and long-term retention
	Placement        = declareFlag("placement")         // the virtual IP, the preferred zone, and returning to a preferred member
)

// Releases up to 1.2 show the following features only by sending the related state.
var (
	BufferPool  = DeclareFeature("buffer_pool") // engine.buffer_pool_size as a cluster setting
	Maintenance = DeclareFeature("maintenance")
)

var flags []Feature

func declareFlag(name string) Feature {
	flags = append(flags, Feature(name))
	return DeclareFeature(name)
}

// withFlags adds all flags to an encoded announcement.
func withFlags(encoded []byte) []byte {
	b := encoded[:len(encoded)-len("}")]
	for _, f := range flags {
		b = fmt.Appendf(b, ",%q:true", f)
	}
	return append(b, '}')
}

// readFlags completes the features in an announcement of a release up to 1.2, given its encoded form.
func (a *Announcement) readFlags(encoded []byte) error {
	if Maintenance.In(*a) {
		return nil // a later release lists all its features
	}
	var fields map[Feature]json.RawMessage
	err := json.Unmarshal(encoded, &fields)
	for _, f := range flags {
		if string(fields[f]) == "true" {
			a.Features = append(a.Features, f)
		}
	}
	if a.Memory != nil {
		a.Features = append(a.Features, BufferPool)
	}
	if a.Member.Service != "" {
		a.Features = append(a.Features, Maintenance)
	}
	return err
}
