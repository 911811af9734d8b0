package peers

import (
	"maps"
	"reflect"

	"github.com/phxsql/phxsql/internal/platform/release"
)

// Method is a call between nodes, with the types of its request and response.
type Method[Req, Res any] struct {
	name  string
	since release.Number
}

// Signature holds the types of a method's messages.
type Signature struct {
	Request, Response reflect.Type
	Since             release.Number // 0 if the previous release has the method
}

var signatures = map[string]Signature{}

// Declare returns the method with the given name on the wire. Use it only to initialize a
// package-level variable. It panics if the name is taken.
func Declare[Req, Res any](name string) Method[Req, Res] {
	if _, exists := signatures[name]; exists {
		panic("peers: " + name + " is declared twice")
	}
	signatures[name] = Signature{Request: reflect.TypeFor[Req](), Response: reflect.TypeFor[Res]()}
	return Method[Req, Res]{name: name}
}

// Since declares the release that has added the method. A call is refused with the error
// old_release until all members run that release.
func (m Method[Req, Res]) Since(v release.Number) Method[Req, Res] {
	m.since = v
	s := signatures[m.name]
	s.Since = v
	signatures[m.name] = s
	return m
}

// Available reports whether all members have the method.
func (m Method[Req, Res]) Available(p *Peers) bool { return p.AtLeast(m.since) }

// Signatures returns all declared methods by name.
func Signatures() map[string]Signature { return maps.Clone(signatures) }
