package api

import "context"

// Init calls InitCluster.
func (c *Client) Init(ctx context.Context, req InitRequest) (InitResult, error) {
	return InitCluster.Call(ctx, c, req)
}

// AuditNow calls RunAudit.
func (c *Client) AuditNow(ctx context.Context, req AuditRequest) (AuditResult, error) {
	return RunAudit.Call(ctx, c, req)
}

// Backups calls ListBackups.
func (c *Client) Backups(ctx context.Context) (BackupList, error) { return ListBackups.Call(ctx, c) }
