package encryption

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

var callPreview = peers.Declare[peers.Nothing, api.EncryptionPreview]("encryption_preview")

// Preview serves api.PreviewEncryption.
func (s *Service) Preview(ctx context.Context) (p api.EncryptionPreview, err error) {
	err = callPreview.CallMaster(ctx, s.o.Peers, 0, peers.Nothing{}, &p)
	return p, err
}

func (s *Service) onPreview(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (api.EncryptionPreview, error) {
	p := api.EncryptionPreview{Tables: []api.PreviewTable{}, Space: s.space(ctx)}
	plain, err := s.o.Tables.PlainTables(ctx, math.MaxInt32)
	if err != nil {
		return p, err
	}
	if err := s.describeTables(ctx, &p, plain); err != nil {
		return p, err
	}
	seen, incomplete := s.o.Statements(ctx)
	if p.Losses, err = findLosses(ctx, s.o.Tables.Client, plain, seen); err != nil {
		return p, err
	}
	readers, err := s.o.Readers(ctx)
	p.Readers, p.Incomplete = readerNames(readers), slices.Concat(incomplete, readers.Incomplete)
	return p, err
}

func (s *Service) describeTables(ctx context.Context, p *api.EncryptionPreview, plain []sqladmin.PlainTable) error {
	computed, err := s.o.Tables.WithComputedValues(ctx)
	if err != nil {
		return err
	}
	shared, err := s.o.Tables.InSharedTablespaces(ctx)
	if err != nil {
		return err
	}
	readOnly, err := s.o.Tables.InReadOnlySchemas(ctx)
	if err != nil {
		return err
	}
	obstacles := map[table.Name]string{}
	for name := range shared {
		obstacles[name] = "it is in a shared tablespace; move it out with TABLESPACE innodb_file_per_table"
	}
	for name := range readOnly {
		obstacles[name] = "its database is read-only"
	}
	slices.SortStableFunc(plain, func(a, b sqladmin.PlainTable) int { return cmp.Compare(b.Bytes, a.Bytes) })
	for i, t := range plain {
		if i < api.MaxPlainTables {
			if t.Bytes, err = s.o.Tables.CopySize(ctx, t.Name); err != nil {
				return err
			}
			p.Tables = append(p.Tables, previewTable(t, computed[t.Name], cmp.Or(obstacles[t.Name], lackOfSpace(p.Space, t.Bytes))))
		}
		p.TableCount++
		p.Bytes += t.Bytes
	}
	slices.SortStableFunc(p.Tables, func(a, b api.PreviewTable) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return nil
}

func previewTable(t sqladmin.PlainTable, computed bool, obstacle string) api.PreviewTable {
	p := api.PreviewTable{Computed: computed, Obstacle: obstacle}
	p.PlainTable = api.PlainTable{TableName: api.TableName{Schema: t.Schema, Table: t.Name.Name}, Bytes: t.Bytes}
	return p
}

// readerNames lists the connected readers, and those for which the log is retained.
func readerNames(list api.ReaderList) []string {
	names := []string{}
	for _, r := range list.Readers {
		names = append(names, strings.TrimSpace(r.Name+" ("+r.Account+")"))
	}
	for _, k := range list.Kept {
		if !k.Connected {
			names = append(names, k.Name+" (not connected)")
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
