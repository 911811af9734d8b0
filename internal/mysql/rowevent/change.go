package rowevent

// Value is one column of a row, formatted for display.
type Value struct {
	Column string
	// Text is the value in UTF-8. Binary strings and geometry are hexadecimal with the prefix 0x,
	// and TIMESTAMP values are in UTC. Text is empty if Null or Partial is set.
	Text string
	Null bool
	// Partial is set if the binary log has a partial JSON update instead of the value.
	Partial bool
}

// Row holds the logged columns of a row, in table order.
type Row []Value

// Change is a row change formatted for display. Before is nil for an insert, and After is nil for a
// delete.
type Change struct {
	Schema, Table string
	Before, After Row
	// Whole is set if the images contain all columns. Named is set if the column names were logged.
	Whole, Named bool
	// Key holds the names of the primary key columns, if they are known.
	Key []string
}

// Format converts the values to text. The result shares no memory with the row images.
func (c *RawChange) Format() Change {
	t := c.Table
	out := Change{Schema: t.Schema, Table: t.Name, Before: t.format(c.Before), After: t.format(c.After), Whole: c.Whole, Named: t.Named}
	for _, i := range t.key {
		out.Key = append(out.Key, t.Columns[i].Name)
	}
	return out
}

func (t *Table) format(image Image) Row {
	if image == nil {
		return nil
	}
	row := make(Row, 0, len(image))
	for i, cell := range image {
		v := Value{Column: t.Columns[i].Name, Null: cell.State == Null, Partial: cell.State == Diff}
		if cell.State == Present {
			v.Text = t.Columns[i].format(cell.Bytes)
		}
		if cell.State != Absent {
			row = append(row, v)
		}
	}
	return row
}
