package sqladmin

import "context"

// NextID returns the connection ID that the server assigns next.
func (s *Sessions) NextID(ctx context.Context) (id uint32, err error) {
	var name string
	err = s.QueryRow(ctx, "read the next connection ID", "SHOW GLOBAL STATUS LIKE 'Connections'", &name, &id)
	return id, err
}

// SkipID uses up one connection ID. It logs in, because the server would otherwise count an aborted
// connection.
func (s *Sessions) SkipID(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	return s.Greets(ctx)
}
