// Package discarded preserves the transactions in a server's binary log that Paxos never chose for
// the replicated log, for example because the master failed first. They would otherwise be lost,
// because the node deletes the binary log before each start of the server. The package also records
// whether any of them had been acknowledged.
//
// Before mysqld starts, its latest binary log is hard-linked into the directory "discarded", next
// to a file that identifies the mysqld run that wrote it (Origin). Once the node has caught up with
// the replicated log, Folder.Compare looks for transactions that are in the saved binary log but
// not in the replicated log. It copies the first such transaction and all later ones into a
// subdirectory:
//
//	discarded/1-binlog.000007           hard link, not yet checked
//	discarded/1-binlog.000007.life      its Origin, as JSON
//	discarded/2026-11-22T20.01.02.000Z/ checked
//	    tail.binlog                     the transactions, readable by mysqlbinlog
//	    evidence.json                   the result of the check
//
// Invariants: only complete transactions count, and a partially written file is read up to the
// damage. The size of the directory is limited (see maxOne, maxAll and maxFolders), and the oldest
// files are removed first.
package discarded

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// Txn is a complete transaction of a binary log and its position.
type Txn struct {
	GTID       gtid.GTID
	Start, End int64 // offsets in the file
}

// maxTxn is a sanity limit for the size of a transaction.
const maxTxn = 1 << 50

// scan calls f for every complete transaction of a binary log, in order, and returns the size of
// the file header, which is everything before the first transaction. It stops without an error at
// truncated or malformed data.
func scan(r io.Reader, f func(Txn) error) (head int64, err error) {
	s := scanner{r: bufio.NewReaderSize(r, 1<<20)}
	magic := make([]byte, binlog.MagicSize)
	if _, err := io.ReadFull(s.r, magic); err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, fmt.Errorf("scan binary log: %w", err)
	}
	if string(magic) != "\xfebin" {
		return 0, fmt.Errorf("scan binary log: invalid magic number: %w", binlog.ErrMalformed)
	}
	s.at, head = int64(len(magic)), int64(len(magic))
	for {
		t, found, err := s.next()
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, binlog.ErrMalformed) {
			return head, nil
		}
		if err != nil {
			return head, fmt.Errorf("scan binary log: %w", err)
		}
		if !found {
			if !s.any {
				head = s.at
			}
			continue
		}
		s.any = true
		if err := f(t); err != nil {
			return head, err
		}
	}
}

type scanner struct {
	r   *bufio.Reader
	at  int64
	any bool // set once a transaction has been found
}

// next consumes one event, or the whole transaction that it starts.
func (s *scanner) next() (t Txn, found bool, err error) {
	events := binlog.NewReader(s.r)
	h, err := events.Next()
	if err != nil {
		return t, false, err
	}
	if !h.Type.IsGTID() {
		s.at += int64(h.Size)
		return t, false, events.Skip()
	}
	event, err := events.GTIDEvent()
	if err != nil {
		return t, false, err
	}
	if !binlog.Verify(event) {
		return t, false, fmt.Errorf("gtid event: checksum: %w", binlog.ErrMalformed)
	}
	txn, err := binlog.ParseGTID(event)
	if err != nil {
		return t, false, err
	}
	if txn.Length > maxTxn {
		return t, false, fmt.Errorf("transaction of %d bytes: %w", txn.Length, binlog.ErrMalformed)
	}
	t = Txn{GTID: txn.GTID, Start: s.at, End: s.at + int64(txn.Length)}
	s.at = t.End
	_, err = io.CopyN(io.Discard, s.r, int64(txn.Length)-int64(len(event)))
	return t, true, err
}

// Comparison describes the transactions of a binary log that were not chosen.
type Comparison struct {
	Head   int64     // size of the file header
	From   int64     // start of the first unchosen transaction; 0 if there is none
	To     int64     // end of the last unchosen transaction
	Set    *gtid.Set // the unchosen transactions
	Count  uint64    // number of unchosen transactions
	Chosen uint64    // number of chosen transactions
	// InEngine is the number of unchosen transactions that mysqld has committed. BeforeAck is the
	// number of unchosen transactions that had been acknowledged, that is, that end at or before
	// the file offset Known.Acked.
	InEngine, BeforeAck uint64
}

// Known is the state against which a binary log is compared.
type Known struct {
	Log    *gtid.Set // all valid transactions in the replicated log
	Engine *gtid.Set // the server's executed set; nil if unknown
	Acked  int64     // file offset up to which everything was acknowledged; 0 if unknown
}

// compare compares a binary log with the known state, to find the transactions that were not chosen.
//
// The unchosen transactions are usually at the end of the file, but a chosen transaction can follow
// an unchosen transaction. For example, a master proposes transaction A for log instance 7 and
// transaction B for instance 8, and fails. The next leader gets another value chosen for instance
// 7, and a later leader recovers B for instance 8. This is safe because both transactions were
// still waiting in COMMIT: neither was acknowledged to a client, and neither could see the other's
// changes.
func compare(r io.Reader, k Known) (Comparison, error) {
	j := Comparison{Set: &gtid.Set{}}
	head, err := scan(r, func(t Txn) error {
		if k.Log.Contains(t.GTID) {
			j.Chosen++
			return nil
		}
		if j.From == 0 {
			j.From = t.Start
		}
		j.To = t.End
		j.Count++
		j.Set.Add(t.GTID)
		if k.Engine != nil && k.Engine.Contains(t.GTID) {
			j.InEngine++
		}
		if t.End <= k.Acked {
			j.BeforeAck++
		}
		return nil
	})
	j.Head = head
	return j, err
}
