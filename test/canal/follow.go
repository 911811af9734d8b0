package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/go-mysql-org/go-mysql/canal"
	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// follower prints a line for each row image and each commit:
//
//   - "- TABLE VALUES" for a row that is removed, and "+ TABLE VALUES" for one that is added.
//   - "= POSITION" after a transaction, where POSITION can be passed to the function follow to
//     resume from there.
type follower struct {
	canal.DummyEventHandler
	executed mysql.GTIDSet // nil if the position is a file and an offset
}

func (f *follower) OnRow(e *canal.RowsEvent) error {
	for i, row := range e.Rows {
		sign := "+"
		if e.Action == canal.DeleteAction || (e.Action == canal.UpdateAction && i%2 == 0) {
			sign = "-"
		}
		line := sign + " " + e.Table.Name
		for _, value := range row {
			if text, ok := value.([]byte); ok {
				value = string(text)
			}
			line += fmt.Sprint(" ", value)
		}
		fmt.Println(line)
	}
	return nil
}

func (f *follower) OnGTID(_ *replication.EventHeader, e mysql.BinlogGTIDEvent) error {
	next, err := e.GTIDNext()
	if err != nil || f.executed == nil {
		return err
	}
	return f.executed.Update(next.String())
}

func (f *follower) OnXID(_ *replication.EventHeader, next mysql.Position) error {
	if f.executed != nil {
		fmt.Println("=", f.executed)
	} else {
		fmt.Printf("= %s@%d\n", next.Name, next.Pos)
	}
	return nil
}

// follow prints the changes of a database until the connection fails or ctx ends. It starts at
// FILE@OFFSET, or after a GTID set.
func follow(ctx context.Context, database, position string) error {
	cfg := newConfig()
	cfg.IncludeTableRegex, cfg.DisableRetrySync = []string{"^" + database + `\.`}, true
	c, err := canal.NewCanal(cfg)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, c.Close)
	f := &follower{}
	c.SetEventHandler(f)
	if file, offset, ok := strings.Cut(position, "@"); ok {
		pos, err := strconv.ParseUint(offset, 10, 32)
		if err != nil {
			return err
		}
		return c.RunFrom(mysql.Position{Name: file, Pos: uint32(pos)})
	}
	if f.executed, err = mysql.ParseMysqlGTIDSet(position); err != nil {
		return err
	}
	return c.StartFromGTID(f.executed.Clone())
}
