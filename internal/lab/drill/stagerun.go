package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// stageSchemas are the schemas that the workloads create on a staging cluster.
var stageSchemas = []string{schema, bankSchema, listsSchema, registersSchema, xaSchema, largeSchema, ddlSchema}

// LoadsForStages returns the workloads that may run on a staging cluster. These workloads keep all
// of their objects in their own schemas, so the drill can clean up by dropping the schemas.
// Workloads that create accounts are excluded, and so is "pool", which needs spare connections.
func LoadsForStages() []LoadKind {
	return slices.DeleteFunc(slices.Clone(Loads), func(k LoadKind) bool { return slices.Contains([]string{"ddl", "sql", "pool"}, k.Name) })
}

// stageRun is the state of a drill that is running on a staging cluster.
type stageRun struct {
	run
	stage *Stage
	rng   *rand.Rand
}

// RunStage runs a drill on an existing staging cluster, using the faults that the Stage defines,
// and writes the report. It is otherwise like Run, but it ignores Plan.Kinds and uses only the Logf
// field of Plan.Cluster.
func RunStage(ctx context.Context, p Plan, s *Stage) (*Verdict, error) {
	if p.Faults == 0 && p.For == 0 {
		p.Faults = DefaultFaults
	}
	p.Kinds = nil
	v := &Verdict{Seed: p.Seed, Command: p.Command, Began: time.Now(), Nodes: len(s.Nodes), Partitions: true}
	r := &stageRun{run: run{plan: p, verdict: v}, stage: s, rng: rand.New(rand.NewPCG(p.Seed, 0x57a6e))}
	if err := os.MkdirAll(p.Out, 0o755); err != nil {
		return v, fmt.Errorf("create report directory: %w", err)
	}
	err := r.do(ctx)
	v.Took = time.Since(v.Began)
	if r.end > 0 {
		err = errors.Join(err, r.writeReport())
	}
	return v, err
}

func (r *stageRun) do(ctx context.Context) (err error) {
	if err := r.stage.checkUnused(ctx); err != nil {
		return err
	}
	if r.rec, err = NewRecorder(filepath.Join(r.plan.Out, historyFile)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.rec.Close()) }()
	r.start, r.interrupt = time.Now(), ctx.Done()
	ctx = context.WithoutCancel(ctx)
	defer func() { stopLoads(r.loads) }()
	if err := r.startWorkloads(ctx, r.stage); err != nil {
		return err
	}
	recovered := true
	for n := 0; recovered && err == nil && !r.done(n); n++ {
		recovered, err = r.fault(ctx, n+1)
	}
	r.end = r.rec.Now()
	r.verdict.Interrupted = r.interrupted()
	if err != nil || !recovered {
		return err
	}
	return r.check(ctx)
}

// checkUnused fails if the staging cluster already has a schema that a drill would create.
func (s *Stage) checkUnused(ctx context.Context) error {
	db, err := s.Open(s.Nodes[0].RW, "")
	if err != nil {
		return err
	}
	defer db.Close()
	there, err := query(ctx, db, "SELECT schema_name FROM information_schema.schemata WHERE schema_name IN ('"+strings.Join(stageSchemas, "', '")+"')")
	if err != nil {
		return fmt.Errorf("inspect target: %w", err)
	}
	if len(there) > 0 {
		return hint.Add(fmt.Errorf("inspect target: it has schemas with names that the drill uses: %s", strings.Join(there, ", ")),
			"an earlier drill left them; drop them if they are not needed")
	}
	return nil
}

// fault injects and repairs one fault. It returns false if the cluster does not recover, and an
// error if a command fails.
func (r *stageRun) fault(ctx context.Context, n int) (bool, error) {
	f := r.stage.Faults[r.rng.IntN(len(r.stage.Faults))]
	find, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	master := 0
	if err := Eventually(find, func() (err error) { master, err = r.stage.master(find); return err }); err != nil {
		r.violation("before fault %d: %v", n, err)
		return false, nil
	}
	hit := r.stage.selectVictims(f, master, r.rng)
	var names []string
	for _, i := range hit {
		names = append(names, r.stage.Nodes[i].Name)
	}
	b := FaultRecord{N: n, Kind: f.Name, Family: f.Name, Outage: f.Outage, Text: f.Name + " on " + strings.Join(names, ", "),
		Master: master + 1, InjectedAt: r.rec.Now()}
	r.logf("fault %d: %s (master is %s)", n, b.Text, r.stage.Nodes[master].Name)
	if err := r.stage.run(ctx, hit, f.Inject); err != nil {
		return false, errors.Join(fmt.Errorf("fault %d: %w", n, err), r.stage.run(ctx, hit, f.Repair))
	}
	until := time.Now().Add(f.Hold)
	var unserved error
	if !f.Outage {
		unserved = r.waitAck(ctx, serveTimeout)
	}
	r.sleep(ctx, time.Until(until))
	if err := r.stage.run(ctx, hit, f.Repair); err != nil {
		return false, fmt.Errorf("fault %d: repair: %w", n, err)
	}
	b.RepairedAt = r.rec.Now()
	if unserved != nil {
		r.violation("fault %d: %s: %v", n, b.Text, unserved)
	} else if err := r.waitRecovered(ctx); err != nil {
		r.violation("fault %d: %s: after the repair, %v", n, b.Text, err)
	} else {
		b.HealthyAt = r.rec.Now()
		b.Pause = r.rec.Pause(b.InjectedAt, b.HealthyAt)
		r.logf("fault %d: %s without commits, all nodes healthy %s after the repair",
			n, formatSeconds(b.Pause), formatSeconds(time.Duration(b.HealthyAt-b.RepairedAt)))
	}
	r.verdict.Faults = append(r.verdict.Faults, b)
	return b.HealthyAt > 0, nil
}

// waitRecovered waits for a commit, and then until every node has applied a newly written row.
func (r *stageRun) waitRecovered(ctx context.Context) error {
	if err := r.waitAck(ctx, serveTimeout); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, healthyTimeout)
	defer cancel()
	return r.stage.caughtUp(ctx)
}

// caughtUp writes a row and waits until every node shows it.
func (s *Stage) caughtUp(ctx context.Context) error {
	mark := time.Now().UnixNano()
	write := []string{"CREATE TABLE IF NOT EXISTS " + schema + ".mark (id INT PRIMARY KEY, v BIGINT)",
		fmt.Sprintf("REPLACE INTO %s.mark VALUES (1, %d)", schema, mark)}
	if err := Eventually(ctx, func() error {
		return s.Exec(ctx, append([]string{"CREATE DATABASE IF NOT EXISTS " + schema}, write...)...)
	}); err != nil {
		return err
	}
	if err := Eventually(ctx, func() error { _, err := s.ownServers(ctx); return err }); err != nil {
		return fmt.Errorf("wait until each read-only port leads to its own server: %w", err)
	}
	for _, n := range s.Nodes {
		err := Eventually(ctx, func() error {
			db, err := s.Open(n.RO, "")
			if err != nil {
				return err
			}
			defer db.Close()
			got, err := pairs(ctx, db, "SELECT id, v FROM "+schema+".mark")
			if err == nil && got[1] < mark {
				err = errNotYet
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("wait until %s has caught up: %w", n.Name, err)
		}
	}
	return nil
}

// check stops the workloads, and verifies that the data on every node matches the responses that
// clients received.
func (r *stageRun) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	r.logf("checking the results")
	stopLoads(r.loads)
	if err := r.stage.caughtUp(ctx); err != nil {
		r.violation("after the workloads stopped: %v", err)
		return nil
	}
	err := r.checkLoads(ctx, func() error { return r.stage.compare(ctx) })
	if r.verdict.OK {
		err = errors.Join(err, r.stage.cleanUp(ctx))
	}
	return err
}

// compare compares the tables of the drill on all nodes, row by row.
func (s *Stage) compare(ctx context.Context) error {
	first := ""
	for _, n := range s.Nodes {
		db, err := s.Open(n.RO, "")
		if err != nil {
			return err
		}
		text, err := checksums(ctx, db, "table_schema IN ('"+strings.Join(stageSchemas, "', '")+"')")
		db.Close()
		if err != nil {
			return fmt.Errorf("read node %s: %w", n.Name, err)
		}
		if first == "" {
			first = text
		}
		if text != first {
			return fmt.Errorf("nodes %s and %s differ:\n%s", s.Nodes[0].Name, n.Name, Difference(first, text))
		}
	}
	return nil
}

// cleanUp drops the workloads' schemas. It first rolls back prepared transactions, which hold
// locks.
func (s *Stage) cleanUp(ctx context.Context) error {
	db, err := s.Open(s.Nodes[0].RW, "")
	if err != nil {
		return err
	}
	defer db.Close()
	prepared, err := preparedXA(ctx, db)
	if err != nil {
		return fmt.Errorf("clean up target: %w", err)
	}
	var statements []string
	for id := range prepared {
		statements = append(statements, "XA ROLLBACK "+(&xaTxn{id: id}).name())
	}
	for _, name := range stageSchemas {
		statements = append(statements, "DROP DATABASE IF EXISTS "+name)
	}
	if err := execAll(ctx, s, s.Nodes[0].RW, statements); err != nil {
		return fmt.Errorf("clean up target: %w", err)
	}
	return nil
}
