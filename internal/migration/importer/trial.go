package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// trial creates the source server's definitions in scratch schemas of the cluster, using the same
// statements as the real import. No code runs in these schemas: tables stay empty, and events are
// disabled.
type trial struct {
	to      *reconnect.Session
	scratch map[string]string  // name of the scratch schema for each source schema
	known   map[[2]string]bool // schema and name of everything that is created
}

const (
	scratchPrefix = "phxsql_check_"
	// cleanupLimit bounds the removal of scratch schemas after an interruption. The next check or
	// import removes what remains.
	cleanupLimit = 2 * time.Minute
)

var scratchName = regexp.MustCompile(scratchPrefix + `\d+`)

func isScratch(schema string) bool { return schema != "" && scratchName.FindString(schema) == schema }

// try finds out which definitions the cluster rejects, by creating the objects in temporary scratch
// schemas. It returns the rejected tables and the other rejected objects, each with its error.
// Before it drops the scratch schemas again, it calls the given function, which can examine the
// created objects.
func (c *Cluster) try(ctx context.Context, objects []Object, examine func(*trial) error) (tables, others []string, err error) {
	t := &trial{to: c.session("check"), scratch: map[string]string{}, known: map[[2]string]bool{}}
	defer t.to.Close()
	for i, o := range byKind(objects, catalog.Schema) {
		t.scratch[o.Name] = scratchPrefix + strconv.Itoa(i)
	}
	for _, o := range objects {
		t.known[[2]string{o.Schema, o.Name}] = true
	}
	if err := dropScratch(ctx, t.to); err != nil {
		return nil, nil, err
	}
	defer func() {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupLimit)
		defer cancel()
		err = errors.Join(err, dropScratch(cleanup, t.to))
	}()
	for _, kind := range append(creationOrder[:len(creationOrder):len(creationOrder)], catalog.Trigger) {
		failed, err := createAll(ctx, byKind(objects, kind), t.create)
		if err != nil {
			return nil, nil, err
		}
		if kind == catalog.Schema || kind == catalog.Table {
			tables = append(tables, t.withRealNames(failed)...)
		} else {
			others = append(others, t.withRealNames(failed)...)
		}
	}
	return tables, others, examine(t)
}

func (t *trial) create(ctx context.Context, o Object) error {
	if o.Kind == catalog.Function || o.Kind == catalog.View { // a trial run has no accounts; see objectCreator.createViews
		o.Text = ddl.WithoutDefiner(o.Text, o.Mode())
	}
	moved := t.inScratchSchema(o)
	err := t.to.Retry(ctx, "create "+o.String(), func(conn *sql.Conn) error {
		if o.Kind == catalog.Schema {
			_, err := conn.ExecContext(ctx, moved.Text)
			return err
		}
		return replace(ctx, conn, moved)
	})
	if err != nil {
		t.to.Close() // discard the session, which may still have the object's session settings
	}
	return err
}

// inScratchSchema rewrites an object's definition so that it is created in a scratch schema, and
// refers to the other objects of the trial run.
func (t *trial) inScratchSchema(o Object) Object {
	scratch := t.scratch[o.Schema]
	if o.Kind == catalog.Schema {
		scratch = t.scratch[o.Name]
	}
	o.Text = o.Outline().WithSchemas(o.Text, func(r syntax.Reference) string {
		switch {
		case r.Own:
			return scratch
		case t.known[[2]string{r.Schema, r.Name}]:
			return t.scratch[r.Schema]
		}
		return ""
	})
	if o.Kind == catalog.Schema {
		return Object{ID: schemaID(scratch), Text: o.Text}
	}
	o.Schema = scratch
	return o
}

func (t *trial) withRealNames(messages []string) []string {
	source := map[string]string{}
	for name, scratch := range t.scratch {
		source[scratch] = name
	}
	for i, m := range messages {
		messages[i] = scratchName.ReplaceAllStringFunc(m, func(scratch string) string { return source[scratch] })
	}
	return messages
}

// dropScratch drops all scratch schemas that trial runs have created. The session must come from
// Cluster.session("check"), whose user-level lock (GET_LOCK) ensures that no other trial run is
// still using the schemas.
func dropScratch(ctx context.Context, to *reconnect.Session) error {
	return to.Retry(ctx, "drop the schemas "+scratchPrefix+"*", func(conn *sql.Conn) error {
		schemas, err := catalog.Schemas(ctx, conn, catalog.Scope{})
		for _, s := range schemas {
			if err == nil && isScratch(s.Name) {
				_, err = conn.ExecContext(ctx, schemaID(s.Name).Drop())
			}
		}
		return err
	})
}

// tryDefinitions creates the source's definitions in scratch schemas of the cluster, and reports
// the definitions that the cluster rejects. This trial run is needed only for a check that is not
// part of an import. An import finds the same errors early by itself, because it creates all
// definitions before it copies any row.
func (c *checker) tryDefinitions(ctx context.Context) error {
	if !c.facts.Try || c.target == nil || c.variables["server_uuid"] == c.source.variables["server_uuid"] {
		// Equal server UUIDs mean that the cluster is already replicating from the source. Its
		// read-write port then forwards connections to the source, so the trial run would create
		// its schemas on the source.
		return nil
	}
	var recomputed []string
	tables, others, err := c.target.try(ctx, c.objects, func(t *trial) (err error) {
		if !c.facts.CopyOnly {
			recomputed, err = c.recomputed(ctx, t)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("try them in the cluster: %s", err.Error()) // not wrapped, so that it is not mistaken for a missing privilege on the source server
	}
	series := ""
	if !strings.HasPrefix(c.variables["version"], "8.") {
		series = "; a cluster of MySQL 8.4 accepts more, such as MD5() in a generated column"
	}
	c.report.addFor(tables, Finding{Name: "tables_rejected", Severity: Blocker, What: "tables that the cluster cannot create", Do: rejectedTablesHint + series})
	c.report.addFor(others, Finding{Name: AcceptLeftOut, Severity: Blocker, What: "views and stored programs that the cluster cannot create",
		Do: rejectedObjectsHint + series})
	c.report.addFor(recomputed, Finding{
		Name: AcceptGenerated, Severity: Blocker,
		What: "tables whose stored generated columns the cluster computes differently, " +
			"because they depend on the release or on session settings; rows that are written during replication would differ",
		Do: ComputedColumnHint + "; if they depend only on the time zone, --accept generated_values, and the import corrects the rows that differ",
	})
	return nil
}
