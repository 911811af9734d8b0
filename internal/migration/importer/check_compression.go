package importer

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// compressedColumns reports the tables that lose the column compression of Percona Server.
func (c *checker) compressedColumns(context.Context) error {
	var compressed []string
	for _, o := range byKind(c.objects, catalog.Table) {
		if rewrite.WithoutColumnCompression(o.Text, o.Mode()) != o.Text {
			compressed = append(compressed, o.Qualified().String())
		}
	}
	c.report.addFor(compressed, Finding{
		Name: "compressed_columns", Severity: Warning,
		What: "tables with compressed columns: the cluster stores the same values without compression, so they need more space than this check estimates",
		Do:   "leave room for the uncompressed values on every member",
	})
	return nil
}
