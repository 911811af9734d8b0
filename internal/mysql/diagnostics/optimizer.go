package diagnostics

import "strings"

// ExplainAsTable begins an EXPLAIN with one row for each table, whatever explain_format says. Only
// the classic optimizer has that format; see ClassicOptimizer.
const ExplainAsTable = "EXPLAIN FORMAT=TRADITIONAL "

// StandardOptimizer is an assignment that gives each flag of optimizer_switch the value that MySQL
// is built with. It is for sessions whose own queries rely on their plans. The keyword DEFAULT
// would select the global value.
const StandardOptimizer = "optimizer_switch = 'index_merge=on,index_merge_union=on,index_merge_sort_union=on,index_merge_intersection=on," +
	"engine_condition_pushdown=on,index_condition_pushdown=on,mrr=on,mrr_cost_based=on,block_nested_loop=on,batched_key_access=off," +
	"materialization=on,semijoin=on,loosescan=on,firstmatch=on,duplicateweedout=on,subquery_materialization_cost_based=on," +
	"use_index_extensions=on,condition_fanout_filter=on,derived_merge=on,use_invisible_indexes=off,skip_scan=on,hash_join=on," +
	"subquery_to_derived=off,prefer_ordering_index=on,hypergraph_optimizer=off,derived_condition_pushdown=on,hash_set_operations=on'"

// ClassicOptimizer returns the statements that a session with the given optimizer_switch needs
// before and after ExplainAsTable. They leave the other flags alone. Both are empty unless the
// session uses the hypergraph optimizer, which may then choose another plan than the one that is
// shown.
func ClassicOptimizer(switches string) (before, after []string) {
	const hypergraph = "hypergraph_optimizer=on"
	if !strings.Contains(switches, hypergraph) {
		return nil, nil
	}
	return []string{"SET optimizer_switch = 'hypergraph_optimizer=off'"}, []string{"SET optimizer_switch = '" + hypergraph + "'"}
}
