package importer

import "context"

// residents reports how the import would affect the data that lives in the cluster.
func (c *checker) residents(ctx context.Context) error {
	live := c.source.Beside
	if live == nil {
		return nil
	}
	c.liveData(live)
	if !c.facts.CopyOnly {
		return nil
	}
	all, _, err := readAccounts(ctx, c.conn)
	if err != nil {
		return err
	}
	c.accountsBesideLiveData(all, live)
	return nil
}
