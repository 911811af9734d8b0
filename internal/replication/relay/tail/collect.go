package tail

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// beginTxn reads a GTID event, and decides how to handle its transaction. The transaction either
// shares a log value with other transactions, is split over several values, or is skipped as a
// duplicate.
func (s *stream) beginTxn(h binlog.Header) error {
	event, err := s.readEvent(h)
	if err != nil {
		return err
	}
	tx, err := binlog.ParseGTID(event)
	if err != nil {
		return fmt.Errorf("read dump: %w: transaction before %s:%d: %w", ErrUnsuitableMaster, s.file, s.pos, err)
	}
	s.txn = entry.Txn{GTID: tx.GTID, Size: tx.Length}
	s.left = tx.Length
	switch {
	case s.t.proposed.Contains(tx.GTID):
		s.mode = skipping
	case s.t.before.Contains(tx.GTID):
		// The log already has a different transaction with this GTID. Reject the new transaction.
		// If it were treated as a duplicate, it would be acknowledged without ever reaching the
		// log.
		return fmt.Errorf("read dump: %w: %v is already in the log", ErrDiverged, tx.GTID)
	case tx.Length > uint64(s.t.o.ChunkSize):
		if err := s.beginChunks(); err != nil {
			return err
		}
	default:
		if err := s.joinGroup(int(tx.Length), len(event)); err != nil {
			return err
		}
		s.mode = grouping
	}
	sent := s.t.begin()
	if s.mode != skipping {
		// After a reconnect, s.pos can lag behind the real position in the master's binary log. The
		// variable sent holds the end of the last transaction that was proposed or skipped, on this
		// or an earlier connection. A new transaction always lies after that position, so move
		// s.pos forward to it.
		if sent.File == s.file && s.pos < sent.Pos {
			s.pos = sent.Pos
			s.moveTo(h.LogPos)
		}
		s.bl.Append(event)
	}
	return s.advance(len(event))
}

// beginChunks starts splitting the current transaction into several log values (chunks). It first
// proposes any complete transactions that were collected earlier.
func (s *stream) beginChunks() error {
	if s.bl.Len() > 0 {
		if err := s.proposeGroup(); err != nil {
			return err
		}
	}
	s.mode, s.offset = chunking, 0
	s.bl.Start(s.t.o.Epoch, s.t.o.Node, s.t.o.ChunkSize)
	return nil
}

// joinGroup reserves space for a transaction in the log value that is being built. The parameter
// size is the transaction's size, and have is the number of its bytes that were already read. If
// the transaction has not fully arrived yet, or does not fit, joinGroup first proposes the
// transactions collected so far, and starts a new value.
func (s *stream) joinGroup(size, have int) error {
	arrived := s.br.Buffered() >= size-have
	if s.bl.Started() && (!arrived || s.bl.Len()+size > s.t.o.GroupSize) {
		if err := s.proposeGroup(); err != nil {
			return err
		}
	}
	if !s.bl.Started() {
		capacity := size
		if arrived {
			capacity = min(have+s.br.Buffered(), s.t.o.GroupSize) // leave room for the transactions that are already in the read buffer
		}
		s.bl.Start(s.t.o.Epoch, s.t.o.Node, capacity)
	}
	return nil
}

// readTxnEvent reads an event of the current transaction.
func (s *stream) readTxnEvent(h binlog.Header) error {
	if h.Type == binlog.Heartbeat || h.Type == binlog.HeartbeatV2 {
		return s.heartbeat(h)
	}
	if uint64(h.Size) > s.left {
		return fmt.Errorf("read dump: %w: %v event of %d bytes at %s:%d, but only %d bytes remain in transaction %v",
			ErrUnsuitableMaster, h.Type, h.Size, s.file, h.LogPos, s.left, s.txn.GTID)
	}
	switch {
	case s.mode == skipping:
		if err := s.discard(h); err != nil {
			return err
		}
	case h.Type == binlog.TransactionPayload && s.t.o.ExpandDeletions && uint64(len(s.bl.Open()))+uint64(h.Size) == s.txn.Size:
		if err := s.readPayload(h); err != nil {
			return err
		}
	case h.Type == binlog.Query:
		if err := s.readQuery(h); err != nil {
			return err
		}
	case s.mode == grouping:
		if err := s.read(s.bl.Extend(int(h.Size))); err != nil {
			return err
		}
		if err := s.endEvent(h); err != nil {
			return err
		}
	default:
		if err := s.fillChunks(int(h.Size), s.read); err != nil {
			return err
		}
		if err := s.endEvent(h); err != nil {
			return err
		}
	}
	return s.advance(int(h.Size))
}

// fillChunks reads n bytes of the transaction into as many chunks as needed. A full chunk is proposed
// only when more data follows, so that the last chunk is never empty.
func (s *stream) fillChunks(n int, read func([]byte) error) error {
	for n > 0 {
		free := s.t.o.ChunkSize - s.bl.Len()
		if free <= 0 {
			if err := s.amendChunk(false); err != nil {
				return err
			}
			if s.bl.Len() == 0 { // the chunk is empty, because Amendment.Rest has buffered all of its bytes
				continue
			}
			size := s.bl.Len()
			data := s.bl.FinishChunk(s.txn, s.offset)
			s.offset += uint64(size)
			if err := s.t.propose(data, s.bl.Txns(), semisync.Position{}, size); err != nil {
				return err
			}
			s.bl.Start(s.t.o.Epoch, s.t.o.Node, s.t.o.ChunkSize)
			continue
		}
		k := min(n, free)
		if err := read(s.bl.Extend(k)); err != nil {
			return err
		}
		n -= k
	}
	return nil
}

// advance records that n bytes of the transaction were read, and finishes the transaction after its
// last byte.
func (s *stream) advance(n int) error {
	s.left -= uint64(n)
	if s.left > 0 {
		return nil
	}
	if err := s.omitXAWithoutRows(); err != nil {
		return err
	}
	end := semisync.Position{File: s.file, Pos: s.pos}
	was := s.mode
	s.mode = between
	switch was {
	case skipping:
		// This transaction is skipped as a duplicate, but must still be acknowledged. A semi-sync
		// acknowledgement also covers all earlier transactions, so propose those first.
		if err := s.proposeGroup(); err != nil {
			return err
		}
		s.t.skipped(end)
	case grouping:
		if err := s.amend(true); err != nil {
			return err
		}
		if first, ok := queryevent.First(binlog.AfterGTID(s.bl.Open())); ok {
			s.group.note(queryevent.Connection(first))
		}
		s.bl.EndTxn(s.txn)
		s.end = end
		if s.bl.Len() >= s.t.o.GroupSize {
			return s.proposeGroup()
		}
	case chunking:
		if err := s.amendChunk(true); err != nil {
			return err
		}
		size := s.bl.Len()
		data := s.bl.FinishChunk(s.txn, s.offset)
		return s.t.propose(data, s.bl.Txns(), end, size)
	}
	return nil
}

// proposeGroup proposes the complete transactions that have been collected so far, as one log
// value.
func (s *stream) proposeGroup() error {
	if !s.bl.Started() {
		return nil
	}
	size := s.bl.Len()
	data := s.bl.Finish()
	if s.group.propose(time.Now(), len(s.bl.Txns())) && s.t.o.Grouped != nil {
		s.t.o.Grouped()
	}
	s.t.writers.Store(int32(s.group.concurrentWriters()))
	return s.t.propose(data, s.bl.Txns(), s.end, size)
}
