package defects

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// parents returns the parent tables of the foreign keys that match.
func (in *Inventory) parents(match func(schema.ForeignKey) bool) (names []string) {
	for _, k := range in.ForeignKeys {
		if match(k) {
			names = append(names, k.Parent.String())
		}
	}
	return names
}

func cascadingParents(in *Inventory, _ Target) []string { return in.parents(schema.ForeignKey.Acts) }

func updatingParents(in *Inventory, _ Target) []string {
	return in.parents(func(k schema.ForeignKey) bool { return k.OnUpdate.Acts() })
}

func deletingParents(in *Inventory, _ Target) []string {
	return in.parents(func(k schema.ForeignKey) bool { return k.OnDelete.Acts() })
}

// chainedParents returns the tables from which a cascade reaches another parent table.
func chainedParents(in *Inventory, _ Target) []string {
	isParent := map[table.Name]bool{}
	for _, k := range in.ForeignKeys {
		isParent[k.Parent] = true
	}
	return in.parents(func(k schema.ForeignKey) bool { return k.Acts() && isParent[k.Child] })
}

// cascadeCycles returns the tables that are on a cycle of ON DELETE CASCADE foreign keys.
func cascadeCycles(in *Inventory, _ Target) (names []string) {
	children := map[table.Name][]table.Name{}
	for _, k := range in.ForeignKeys {
		if k.OnDelete == schema.Cascade || k.OnDelete == "" {
			children[k.Parent] = append(children[k.Parent], k.Child)
		}
	}
	for start, first := range children {
		reached := map[table.Name]bool{}
		for queue := slices.Clone(first); len(queue) > 0; queue = queue[1:] {
			if t := queue[0]; !reached[t] {
				reached[t] = true
				queue = append(queue, children[t]...)
			}
		}
		if reached[start] {
			names = append(names, start.String())
		}
	}
	return names
}
