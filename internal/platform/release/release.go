// Package release numbers the releases of PhxSQL. The number is all that members compare. The
// cluster's version is the number that all members have reported; see peers.Peers.AtLeast.
package release

// Number identifies a release. The next release has the next number, and a patch keeps its number.
type Number int

// V5 is the release after 1.4. Code that needs a release on all members names its constant, and
// never Current, so that TestNoGateIsOlderThanThePreviousRelease finds it once it is obsolete.
const V5 Number = 5

const (
	// Current is the number of this program.
	Current = V5
	// Previous is the oldest release that can be a member beside this one.
	Previous = Current - 1
	// PreviousName is the version under which Previous was published.
	PreviousName = "1.4"
)

// SkipHint tells an operator what to do about members that are older than Previous.
const SkipHint = "upgrade all members to PhxSQL " + PreviousName + " first; the release notes have the path from each earlier release"
