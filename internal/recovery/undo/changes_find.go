package undo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// FindChanges implements the admin API call api.FindChanges.
func (r *Changes) FindChanges(ctx context.Context, q api.LogQuery, f func(api.LogChange) error) error {
	set, err := gtid.ParseSet(q.GTIDs)
	if err != nil {
		return err
	}
	query := rowsearch.Query{From: q.From, To: q.To, GTIDs: set, Tables: q.Tables, Summary: q.Summary}
	query.Cascades, query.Equal = r.cascadeFinder(ctx), r.collationComparer(ctx)
	for _, text := range q.Keys {
		column, value, ok := strings.Cut(text, "=")
		if !ok {
			column, value = "", text
		}
		query.Key = append(query.Key, rowsearch.Match{Column: column, Text: value})
	}
	r.awaitReadableLog(ctx)
	if !r.catchUp(ctx) && set.Empty() { // a requested GTID that is missing is an error
		const note = "the latest transactions may be missing, because this node is behind or has no quorum; repeat the search on the master"
		if err := f(api.LogChange{Kind: api.LogNote, Text: note}); err != nil {
			return err
		}
	}
	absent, err := rowsearch.Search(ctx, r.o.Journal, query, func(x rowsearch.Found) error { return f(describeFound(x)) })
	if err != nil {
		return err
	}
	if q.Warnings {
		for _, text := range r.unknownTables(ctx, absent.Tables) {
			if err := f(api.LogChange{Kind: api.LogWarning, Text: text}); err != nil {
				return err
			}
		}
	}
	if !absent.GTIDs.Empty() {
		return api.NotFound("no_such_transaction", fmt.Sprintf("the log on this node does not contain %s", absent.GTIDs),
			"log.keep_for and log.limit limit the log; 'phxsql restore' recovers an earlier point in time")
	}
	return nil
}

func describeFound(x rowsearch.Found) api.LogChange {
	c := api.LogChange{Committed: x.At}
	if x.GTID.GNO != 0 {
		c.GTID = x.GTID.String()
	}
	switch {
	case x.Note != "":
		c.Kind, c.Text = api.LogNote, x.Note
	case x.Count != nil:
		c.Kind, c.Table = string(x.Count.Verb), x.Count.Table
		c.Rows, c.Columns = x.Count.Rows, x.Count.Columns
		c.Text = x.Count.Statement
	case x.Change == nil:
		c.Kind = api.LogStatement
		c.Schema = x.Schema
		c.Text = withoutPasswords(x.Statement)
	default:
		c.Kind = api.LogUpdate
		if x.Change.Before == nil {
			c.Kind = api.LogInsert
		} else if x.Change.After == nil {
			c.Kind = api.LogDelete
		}
		c.Table, c.Incomplete = x.Change.Schema+"."+x.Change.Table, !x.Change.Whole
		c.Before, c.After = describeRow(x.Change.Before), describeRow(x.Change.After)
	}
	return c
}

// withoutPasswords removes the values of a statement that may have a password, as the access log does. The server
// hashes the passwords of account statements, but not those in a stored program or a connection string.
func withoutPasswords(text string) string {
	if !logtext.MentionsSecret(text) {
		return text
	}
	var script sqltext.Script
	rewrite.Recognize(&script, text, rewrite.Syntax{Doubts: sqltext.DoubtQuotes | sqltext.DoubtEscapes})
	if len(script.Statements) == 0 {
		return ""
	}
	return logtext.WithNames(&script.Statements[0], logtext.Valid)
}

func describeRow(row rowevent.Row) []api.LogValue {
	var list []api.LogValue
	for i := range row {
		v := api.LogValue{Column: row[i].Column, Partial: row[i].Partial}
		if !row[i].Null && !row[i].Partial {
			v.Value = &row[i].Text
		}
		list = append(list, v)
	}
	return list
}

// catchUpWait limits how long a search waits for the latest transactions. It outlasts an election.
const catchUpWait = 5 * time.Second

// catchUp waits until the journal has all acknowledged transactions, and reports whether it does.
func (r *Changes) catchUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	return r.o.CatchUp(ctx) == nil
}

// readableLogWait limits how long a search waits after a restore or a clone. The member can read its log
// only once a binary log file has begun, which it requests within seconds.
const readableLogWait = 25 * time.Second

func (r *Changes) awaitReadableLog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readableLogWait)
	defer cancel()
	for {
		_, err := journal.ReadFor(r.o.Journal, &gtid.Set{})
		if !errors.Is(err, journal.ErrNoFiles) || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}
