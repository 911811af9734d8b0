package source

import "cmp"

// separateFromXA keeps a statement, such as DDL, from a worker that has applied an XA transaction. It
// restarts the applier if one may have been sent since the last such restart.
//
// With GTID_ONLY, such a worker can fail to commit a statement in InnoDB, although it adds the GTID to
// gtid_executed. One sequence that does this is XA PREPARE, DDL that changes nothing, XA PREPARE, DDL. The
// change stays invisible, and is rolled back when the worker ends. No error is reported.
func (d *dump) separateFromXA(t *transaction) error {
	if t.xa {
		d.s.sentXA.Add(1)
	}
	sent := d.s.sentXA.Load()
	if !t.statement || sent == 0 || d.s.o.Variables == nil {
		return nil
	}
	failed, err := d.withHeartbeats(d.s.o.Variables.Restart)
	if err = cmp.Or(err, failed); err == nil {
		d.s.sentXA.CompareAndSwap(sent, 0) // a newer dump may have sent more
	}
	return err
}
