package statement

import "slices"

// Name is a case-insensitive hash of an identifier. A Name is never zero. A hash collision only
// makes the analysis more conservative. With 32 bits, a session that keeps using new names would meet one within months.
type Name uint64

// nonASCII is the Name that all non-ASCII identifiers share, because their bytes depend on the
// character set.
const nonASCII Name = 2

// The server ignores accents in routine names, so CALL cafe() can run a procedure named café, and
// vice versa. The two names have different hashes, so the hashes alone would miss such a call.
//
// Calls are therefore also divided into four classes: function or procedure, each with an ASCII or
// a non-ASCII name. The constants below are pseudo-names for these classes. Each call records its
// class in addition to the routine's Name. A routine's effects are also registered under the
// opposite class: those of the procedure café count for every CALL with an ASCII name, and those of
// cafe count for every CALL with a non-ASCII name.
const (
	asciiFunctionCall Name = 4 + 2*iota
	nonASCIIFunctionCall
	asciiProcedureCall
	nonASCIIProcedureCall

	// InterruptibleCall is recorded for a call of a function such as SLEEP(), which returns early
	// at KILL QUERY instead of failing; see interruptibleFunctions.
	InterruptibleCall
	// AnyTrigger is recorded for DROP TRIGGER, which does not name the table.
	AnyTrigger
	// otherSys is recorded for the identifier sys as an alias or a column. The schema of that name has effects.
	otherSys
)

var wordSys = NameOf("sys")

// interruptibleFunctions return early at KILL QUERY, instead of failing.
var interruptibleFunctions = []string{"sleep", "benchmark", "get_lock"}

// callClass returns the Name that stands for all calls of one class: procedure or function, with an
// ASCII or a non-ASCII name.
func callClass(procedure, ascii bool) Name {
	switch {
	case procedure && ascii:
		return asciiProcedureCall
	case procedure:
		return nonASCIIProcedureCall
	case ascii:
		return asciiFunctionCall
	}
	return nonASCIIFunctionCall
}

// NameOf returns the Name of an identifier.
func NameOf(identifier string) Name {
	h := uint64(14695981039346656037) // FNV-1a
	for i := range len(identifier) {
		if identifier[i] >= 0x80 {
			return nonASCII
		}
		h = (h ^ uint64(identifier[i]|0x20)) * 1099511628211
	}
	return Name(h | 1)
}

// appendName appends a name to a list. If the list is long and at capacity, appendName first
// removes duplicates.
func appendName(names []Name, n Name) []Name {
	if len(names) == cap(names) && len(names) >= 256 {
		slices.Sort(names)
		names = slices.Compact(names)
		names = slices.Grow(names, len(names))
	}
	return append(names, n)
}
