package replaydiff

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// These statements save and restore the session state that a transaction can change.
const (
	saveSession = "SET @saved_v = @v, @saved_argument = @argument, @saved_id = LAST_INSERT_ID(), " +
		"@saved_mode = @@sql_mode, @saved_precision = @@div_precision_increment"
	restoreSession = "SET @v = @saved_v, @argument = @saved_argument, @saved_id = LAST_INSERT_ID(@saved_id), " +
		"sql_mode = @saved_mode, div_precision_increment = @saved_precision, sql_select_limit = DEFAULT"
)

// renewSnapshots moves the snapshots of open transactions to the fault. MySQL has no statement for that, so they are
// rolled back and executed again while nothing else runs. It returns errImpossible if a response or a row changes.
func (m *imitation) renewSnapshots(ctx context.Context) error {
	if len(m.running()) > 0 {
		return errImpossible
	}
	before, err := m.dump(ctx)
	if err != nil {
		return err
	}
	var events []*event
	for _, i := range m.renew {
		s := m.sessions[i]
		events = append(events, s.transaction...)
		if err := s.exec(ctx, "ROLLBACK", restoreSession); err != nil {
			return err
		}
	}
	// A statement that has waited follows the one that has released its lock.
	slices.SortFunc(events, func(a, b *event) int { return cmp.Or(a.ended-b.ended, b.began-a.began) })
	same := newMatcher(nil)
	for _, e := range events {
		if err := m.repeat(ctx, e, same); err != nil {
			return err
		}
	}
	after, err := m.dump(ctx)
	if err != nil {
		return err
	}
	if !same.rows(before, after) {
		return errImpossible
	}
	return nil
}

func (m *imitation) repeat(ctx context.Context, e *event, same *matcher) error {
	st := m.schedule.steps[e.step]
	leavesNothing := st.effect == plainRead && (st.isolation == readCommitted || st.isolation == readUncommitted)
	if leavesNothing || st.effect == namedLock || st.keepsWarnings() {
		return nil
	}
	s := m.sessionOf(e)
	if st.generates && e.id != 0 && (!st.upsert || m.isNewID(e)) {
		if err := s.exec(ctx, fmt.Sprint("SET insert_id = ", e.id)); err != nil {
			return err
		}
	}
	again := &event{step: e.step, reported: e.reported}
	m.start(ctx, again)
	if err := m.settle(ctx); err != nil {
		return err
	}
	if s.running != nil || !same.response(st, e.response, again.response) {
		return errImpossible
	}
	return nil
}

// isNewID reports whether an upsert's insert ID is generated, and has not been reported before.
func (m *imitation) isNewID(e *event) bool {
	return isGenerated(fmt.Sprint(e.id)) && !slices.ContainsFunc(m.events, func(other *event) bool {
		return other.ended < e.ended && other.id == e.id
	})
}
