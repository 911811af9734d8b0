package peers

import "slices"

// Feature names something that a release supports and earlier releases lack. The features of 1.1.0
// and earlier are flags of Announcement instead, because those releases read only the flags.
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

// In reports whether the sender of an announcement supports the feature. It can serve as Capability.Has.
func (f Feature) In(a Announcement) bool { return slices.Contains(a.Features, f) }
