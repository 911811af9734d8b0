package tail

import (
	"bytes"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// readPayload reads a Transaction_payload event, which holds a compressed transaction. Some
// transactions must later be corrected for external binary log readers (see rowevent.Corrector),
// without a change in size. Correcting compressed data would change its size. If a transaction will
// need a correction, readPayload therefore decompresses it before it enters the log. It does the
// same to repair a statement; see payloadRepairer.
//
// The whole payload is held in memory, because the transaction's final size must be known before
// its first chunk is proposed. MySQL limits a payload to 1 GiB, and also holds it in memory.
func (s *stream) readPayload(h binlog.Header) error {
	payload := make([]byte, h.Size)
	if err := s.read(payload); err != nil {
		return err
	}
	if err := s.endEvent(h); err != nil {
		return err
	}
	trial := payloadRepairer{out: func([]byte) error { return nil }}
	size, corrected, err := s.t.payloads.Measure(payload, trial.write)
	if err != nil {
		return fmt.Errorf("read dump: %w: transaction %v: %w", ErrUnsuitableMaster, s.txn.GTID, err)
	}
	gtidEvent, resized := binlog.AppendWithLength(nil, s.bl.Open(), size)
	if (!corrected && !trial.changed) || !resized {
		return s.collect(payload)
	}
	s.bl.Replace()
	if s.txn.Size = uint64(len(gtidEvent) + size); s.txn.Size > uint64(s.t.o.ChunkSize) {
		if err := s.beginChunks(); err != nil {
			return err
		}
		s.t.begin()
	}
	s.bl.Append(gtidEvent)
	repairer := payloadRepairer{out: s.collect}
	return s.t.payloads.Expand(payload, repairer.write)
}

// collect adds events that are already in memory to the current transaction.
func (s *stream) collect(events []byte) error {
	if s.mode == grouping {
		s.bl.Append(events)
		return nil
	}
	r := bytes.NewReader(events)
	return s.fillChunks(len(events), func(p []byte) error {
		_, err := r.Read(p)
		return err
	})
}
