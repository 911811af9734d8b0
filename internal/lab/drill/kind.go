package drill

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Kind is a kind of fault that a drill can schedule. To add a kind, append it to Kinds in an init
// function; see kinds_*.go for examples. Node.Heal and Cluster.Heal must be able to undo every
// fault, so extend them as needed. The drill reports an error from a fault's Inject function as a
// violated guarantee, unless the error is wrapped with refusal(err). Use that wrapper if the
// cluster merely refuses an operation, such as a switchover.
type Kind struct {
	// Name identifies this kind, and Family identifies the group of kinds that it belongs to. A
	// drill can select kinds by either value.
	Name, Family string
	// Weight is the relative probability of selection; 10 is typical.
	Weight int
	// Hold is the minimum and maximum duration of the fault.
	Hold [2]time.Duration
	// Unsupported returns why the fault cannot be injected into a cluster with these options, or "" if it
	// can. If nil, the fault is always supported.
	Unsupported func(o Options) string
	// Prepare, if not nil, adjusts the cluster options for this kind.
	Prepare func(o *Options)
	// ViolatedAssumption is set if this kind of fault breaks an assumption on which the cluster's
	// guarantees rest, such as the limit on clock drift. The field names that assumption. Such a
	// kind runs only when requested by name. The drill then reports stale reads as notes instead of
	// violations.
	ViolatedAssumption string
	// OnRequest excludes the kind from the defaults: it runs only when requested by name or family.
	OnRequest bool
	// Make creates one fault of this kind. The affected nodes depend only on rng and on which node
	// is the master when the fault is injected. Faults can overlap, so the fault must tolerate
	// nodes that are already down or paused.
	Make func(rng *rand.Rand) Fault
}

// Kinds are all kinds of faults.
var Kinds []Kind

func seconds(from, to float64) [2]time.Duration {
	return [2]time.Duration{time.Duration(from * float64(time.Second)), time.Duration(to * float64(time.Second))}
}

// needsNamespaces implements Kind.Unsupported for network faults, which require network namespaces.
func needsNamespaces(o Options) string {
	if !o.Namespaces {
		return "it partitions the network, which requires root"
	}
	return ""
}

// FindKinds returns the kinds with the given names or families that the cluster supports, or all
// default kinds if names is empty. It fails if a kind that is requested by name is unsupported.
func FindKinds(names []string, o Options) ([]Kind, error) {
	var out []Kind
	for _, k := range Kinds {
		if k.ViolatedAssumption == "" && ((len(names) == 0 && !k.OnRequest) || slices.Contains(names, k.Family)) {
			if k.unsupportedReason(o) == "" {
				out = append(out, k)
			}
			continue
		}
		if !slices.Contains(names, k.Name) {
			continue
		}
		if why := k.unsupportedReason(o); why != "" {
			return nil, fmt.Errorf("choose fault %s: %s", k.Name, why)
		}
		out = append(out, k)
	}
	for _, n := range names {
		if !slices.ContainsFunc(Kinds, func(k Kind) bool { return k.Name == n || k.Family == n }) {
			return nil, hint.Add(fmt.Errorf("choose fault %q: unknown fault", n), "the faults are "+strings.Join(kindNames(), ", "))
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("choose faults: none of %s can be injected into this cluster", strings.Join(names, ", "))
	}
	return out, nil
}

// FamiliesWithoutDisks returns the default fault families that do not need simulated disks.
func FamiliesWithoutDisks() []string {
	var out []string
	for _, k := range Kinds {
		if !slices.Contains([]string{familyDisk, familySpace, familyKeys}, k.Family) && !k.OnRequest && !slices.Contains(out, k.Family) {
			out = append(out, k.Family)
		}
	}
	return out
}

func (k Kind) unsupportedReason(o Options) string {
	if k.Unsupported == nil {
		return ""
	}
	return k.Unsupported(o)
}

func kindNames() []string {
	var out []string
	for _, k := range Kinds {
		out = append(out, k.Name)
	}
	return out
}
