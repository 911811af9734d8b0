package drill

import "context"

// Lost counts the acknowledged writes that at least one node lacks. The workload must be stopped and
// the cluster healthy.
func (w *Workload) Lost(ctx context.Context) (int, error) {
	lost := map[int64]bool{}
	for _, p := range w.target.Ports() {
		present, err := rowIDs(ctx, w.target, p.RO)
		if err != nil {
			return 0, err
		}
		w.mu.Lock()
		for id, o := range w.outcomes {
			if o == Acknowledged && !present[id] {
				lost[id] = true
			}
		}
		w.mu.Unlock()
	}
	return len(lost), nil
}
