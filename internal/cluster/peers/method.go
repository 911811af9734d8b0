package peers

import (
	"maps"
	"reflect"
)

// Method is a call between nodes, with the types of its request and response.
type Method[Req, Res any] struct{ name string }

// Signature holds the types of a method's messages.
type Signature struct{ Request, Response reflect.Type }

var signatures = map[string]Signature{}

// Declare returns the method with the given name on the wire. Use it only to initialize a
// package-level variable. It panics if the name is taken.
func Declare[Req, Res any](name string) Method[Req, Res] {
	if _, exists := signatures[name]; exists {
		panic("peers: " + name + " is declared twice")
	}
	signatures[name] = Signature{reflect.TypeFor[Req](), reflect.TypeFor[Res]()}
	return Method[Req, Res]{name}
}

// Name returns the method's name on the wire.
func (m Method[Req, Res]) Name() string { return m.name }

// Signatures returns all declared methods by name.
func Signatures() map[string]Signature { return maps.Clone(signatures) }
