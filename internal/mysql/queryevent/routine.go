package queryevent

// The types of a Routine.
const (
	Procedure = "PROCEDURE"
	Function  = "FUNCTION"
	Library   = "LIBRARY" // exists since MySQL 9.2
)

// Routine names a stored procedure or function, or a library of code for them.
type Routine struct {
	Type, Schema, Name string
}

// RoutineOf returns the routine that a transaction creates or drops, and the kind of change. The
// argument holds the transaction's first events. A DROP ... IF EXISTS of a missing routine counts
// as no change.
func RoutineOf(events []byte) (Routine, RoutineChange) {
	body, cut := leadingQuery(events)
	schema, text := SplitBody(body)
	if text == nil {
		return Routine{}, RoutineUntouched
	}
	st := readStatus(body)
	r, change := parseRoutine(string(text), st.mode(), cut)
	if change == RoutineUntouched || (change == RoutineDropped && !st.effective) {
		return Routine{}, RoutineUntouched
	}
	if r.Schema == "" {
		r.Schema = string(schema)
	}
	if !st.readable(r.Schema) || !st.readable(r.Name) {
		return Routine{}, RoutineUnreadable
	}
	return r, change
}
