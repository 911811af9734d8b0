package alter

import "github.com/phxsql/phxsql/internal/mysql/queryevent"

// Running returns the statement that the follower is executing, or nil. The caller must not modify
// the result. Every call during one execution returns the same pointer.
func (f *Follower) Running() *queryevent.Execution {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == nil {
		return nil
	}
	return f.current.notice.Statement
}
