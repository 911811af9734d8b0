package importer

import "context"

// selection checks the import's filter. It reports patterns that match nothing, and selected
// objects that depend on excluded tables.
func (c *checker) selection(ctx context.Context) error {
	if c.source.Filter.Empty() {
		return nil
	}
	tables, err := c.list(ctx, `SELECT schema_name, '' FROM information_schema.schemata WHERE schema_name NOT IN (`+systemSchemas+`)
		UNION ALL SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema NOT IN (`+systemSchemas+`)`)
	if err != nil {
		return err
	}
	c.unmatchedPatterns(tables)
	c.excludedTables(tables)
	return nil
}
