package catalog

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Object is the definition of an object.
type Object struct {
	ID
	// Text is the CREATE statement, in the character set that the Client field names.
	Text string
	// SQLMode, Client, Collation and TimeZone are the settings of the session that created the
	// object. A setting that does not apply to the kind of object is empty.
	SQLMode, Client, Collation, TimeZone string
	// SchemaCollation is the default collation that the schema had when a stored program was created.
	SchemaCollation string
}

// ErrHidden means that the account lacks the privilege to read a definition.
var ErrHidden = errors.New("the account lacks the privilege to read its definition")

// IsDropped reports whether an error means that an object, or its schema, no longer exists.
func IsDropped(err error) bool {
	return errors.Is(err, schema.ErrNotFound) ||
		wire.HasCode(err, wire.CodeUnknownDatabase, wire.CodeNoSuchTable, wire.CodeNoSuchRoutine, wire.CodeNoSuchTrigger, wire.CodeNoSuchEvent)
}

// IsExpired reports whether the server has rejected CREATE EVENT or ALTER EVENT because the event
// is scheduled entirely in the past.
func IsExpired(err error) bool {
	return wire.HasCode(err, wire.CodeEventInThePast, wire.CodeEventCreatedInThePast, wire.CodeEventAlteredInThePast)
}

// Read returns the definition of an object. The object's kind must be listed in Contents. Read uses
// SHOW CREATE, and corrects the output where it would not recreate the object exactly. In a view's
// definition, a name has no schema qualifier if it belongs to the session's default schema. In a
// routine's, a library has none if it belongs to the routine's schema.
//
// If the object cannot be recreated exactly, the error is table.ErrInexact or ErrUnrepresentable.
func Read(ctx context.Context, s table.Session, id ID) (Object, error) {
	keyword := strings.ToUpper(string(id.Kind[:1])) + string(id.Kind[1:])
	shown, err := table.ShowCreate(ctx, s, keyword+" "+id.Qualified().Quoted())
	o := Object{
		ID: id, Text: cmp.Or(shown["Create "+keyword], shown["SQL Original Statement"]),
		SQLMode: shown["sql_mode"], Client: shown["character_set_client"], Collation: shown["collation_connection"],
		TimeZone: shown["time_zone"], SchemaCollation: shown["Database Collation"],
	}
	switch {
	case err != nil:
		return o, err
	case o.Text == "":
		return o, ErrHidden
	case id.Kind == Table && table.MayBeInexact(o.Text):
		d, err := table.Describe(ctx, s, id.Qualified())
		if err == nil {
			o.Text, err = d.CreateStatement(ctx, s)
		}
		return o, err
	case id.Kind == Table, id.Kind == View:
		return o, nil
	case id.Kind == Library:
		return o.exactLibrary()
	}
	text, err := o.encodeProgram(ctx, s)
	if err != nil {
		return o, err
	}
	o.Text = rewrite.PrintedProgram(text, o.Mode())
	if id.Kind == Event && o.eventStatus() == nil {
		return o, errSyntax // Object.Statements needs the status clause, to replace it with DISABLE
	}
	return o.withRelativeLibraries(ctx, s)
}

// Mode returns the mode in which the server parses Text.
func (o Object) Mode() sqltext.Mode {
	return sqltext.Mode{Encoding: sqltext.EncodingOf(o.Client)}.WithSQLMode(o.SQLMode)
}

// Outline returns the outline of Text.
func (o Object) Outline() *syntax.Statement { return syntax.ParseWhole(o.Text, o.Mode()) }

// Tokens returns the tokens of Text.
func (o Object) Tokens() sqltext.Tokens { return sqltext.Tokenize(o.Text, o.Mode()) }

// Statements returns the statements that create the object with its original session settings. The
// object's kind must be one of those in the variable Contents. A scheduled event is created in the
// disabled state. Any statements in the parameter extra are placed just before the CREATE.
//
// The statements change the session's default schema, SQL mode and time zone, and leave its
// character set at utf8mb4. If a statement fails, the session must be discarded. The statements do
// not restore the schema's default collation (SchemaCollation), because that would require ALTER
// DATABASE.
func (o Object) Statements(extra ...string) []string {
	mode, text := o.SQLMode, o.Text
	switch o.Kind {
	case Table, View: // tables and views store no SQL mode
		mode = table.SQLMode
	case Event:
		text = o.disabledEvent()
	}
	settings := "SET SESSION sql_mode = " + sqltext.Text(mode) + ", time_zone = " + sqltext.Text(cmp.Or(o.TimeZone, "+00:00"))
	if o.Client != "" {
		settings += ", character_set_client = " + sqltext.Text(o.Client) + ", collation_connection = " + sqltext.Text(o.Collation)
	}
	return slices.Concat([]string{"USE " + sqltext.Name(o.Schema), settings}, extra, []string{text, "SET NAMES utf8mb4"})
}

// eventStatus returns the tokens of a scheduled event's ENABLE or DISABLE [ON REPLICA] clause, or
// nil if there is no such clause.
func (o Object) eventStatus() sqltext.Tokens {
	s := o.Tokens()
	i := s.Find(0, "enable", "disable")
	if i < 0 {
		return nil
	}
	return s[i:max(s.Skip(i+1, "on", "slave"), s.Skip(i+1, "on", "replica"))]
}

// IsEnabled reports whether an event is enabled.
func (o Object) IsEnabled() bool { return o.eventStatus().Is(0, "enable") }

// disabledEvent returns the event's CREATE statement, with the status changed to DISABLE. It also
// removes the default clause ON COMPLETION NOT PRESERVE, which is a syntax error in the SQL mode
// HIGH_NOT_PRECEDENCE.
func (o Object) disabledEvent() string {
	s, e := o.Tokens(), sqltext.Editor{Text: o.Text}
	if i := s.Find(0, "completion") - 1; s.Match(i, "on", "completion", "not", "preserve") {
		e.Remove(s[i : i+4])
	}
	if status := o.eventStatus(); status != nil {
		e.Replace(status, "DISABLE")
	}
	return e.String()
}

// CreateAll calls create for each object. A view cannot be created before the views that it refers
// to, so CreateAll retries the failed objects in rounds. It stops after a round that creates no
// object, and returns that round's errors as the result "rejected". If the function fatal reports
// true for an error, CreateAll stops at once, and returns that error as the result "err".
func CreateAll[T any](objects []T, create func(T) error, fatal func(error) bool) (rejected []error, err error) {
	for {
		var remaining []T
		for _, o := range objects {
			if err := create(o); err != nil && fatal(err) {
				return rejected, err
			} else if err != nil {
				remaining, rejected = append(remaining, o), append(rejected, err)
			}
		}
		if len(remaining) == len(objects) {
			return rejected, nil
		}
		objects, rejected = remaining, nil
	}
}
