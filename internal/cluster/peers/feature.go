package peers

import "slices"

// Feature names something that a release supports and earlier releases lack. A released feature must
// remain declared, or an upgrade would be reported as a downgrade.
type Feature string

var features []Feature

// DeclareFeature returns the feature with the given name on the wire, and adds it to this node's
// announcements. Use it only to initialize a package-level variable. It panics if the name is taken.
func DeclareFeature(name string) Feature {
	f := Feature(name)
	if slices.Contains(features, f) {
		panic("peers: the feature " + name + " is declared twice")
	}
	features = append(features, f)
	return f
}

// Features returns all declared features in alphabetical order.
func Features() []Feature { return slices.Sorted(slices.Values(features)) }

// In reports whether the sender of an announcement supports the feature. For the whole cluster,
// use Peers.Require.
func (f Feature) In(a Announcement) bool { return slices.Contains(a.Features, f) }
