package binlogserver

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Reader describes a client that is currently reading the binary log.
type Reader struct {
	Connection uint32 // the ID under which this member lists the reader's session
	Account    string
	// Name identifies the reader: the value of @phxsql_reader, a replica's server UUID, or
	// otherwise a name derived from its server ID.
	Name     string
	ServerID uint32
	// File and Position are the reader's position in the cluster's binlog. Behind is the number of
	// bytes after that position.
	File     string
	Position uint64
	Behind   uint64
	Since    time.Time
	// Through is the position in the replicated log up to which all entries have been sent to the
	// reader.
	Through paxos.Instance
	// NonBlocking is set for a non-blocking dump, which stops at the end of the log.
	NonBlocking bool
	// Replica is set if a MySQL server executes the events: for a replica, mysqlbinlog or a standby cluster.
	Replica bool
}

// User returns the user name of the reader's account.
func (r Reader) User() string {
	if at := strings.LastIndexByte(r.Account, '@'); at >= 0 {
		return r.Account[:at]
	}
	return r.Account
}

// NameOfServer returns the name of a reader that has announced only a server ID.
func NameOfServer(id uint32) string { return "server-" + strconv.FormatUint(uint64(id), 10) }

// progress records how much of the log has been sent to a reader. It is safe for concurrent use.
type progress struct {
	mu      sync.Mutex
	at      journal.Position
	through paxos.Instance
}

func (p *progress) set(at journal.Position) {
	p.mu.Lock()
	p.at = at
	p.mu.Unlock()
}

func (p *progress) get() journal.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.at
}

// setThrough records that the log has been sent to the reader up to and including position i.
func (p *progress) setThrough(i paxos.Instance) {
	p.mu.Lock()
	p.through = i
	p.mu.Unlock()
}

func (p *progress) getThrough() paxos.Instance {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.through
}

// readers tracks the dumps in progress.
type readers struct {
	mu  sync.Mutex
	all map[*dump]Reader
}

func (r *readers) add(d *dump, client Reader) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = map[*dump]Reader{}
	}
	r.all[d] = client
}

func (r *readers) remove(d *dump) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.all, d)
}

// Readers lists the clients that read the log from this member, ordered by connection ID.
func (s *Server) Readers() []Reader {
	s.readers.mu.Lock()
	all := maps.Clone(s.readers.all)
	s.readers.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	files := s.o.History.Binlog().Files
	list := make([]Reader, 0, len(all))
	for d, r := range all {
		at := d.last.get()
		r.File = journal.FileName(at.File)
		r.Position = at.Pos
		r.Behind = behind(files, at)
		r.Through = d.last.getThrough()
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b Reader) int { return cmp.Compare(a.Connection, b.Connection) })
	return list
}

// Behind returns a Reader's lag in bytes: the size of the listed files from the reader's file and
// position to the end.
func Behind(files []journal.File, file string, position uint64) uint64 {
	n, _ := parseFileName(file)
	return behind(files, journal.Position{File: n, Pos: position})
}

// behind returns the number of bytes in files after a position.
func behind(files []journal.File, at journal.Position) uint64 {
	var n uint64
	for _, f := range files {
		switch {
		case f.Number > at.File:
			n += f.Size
		case f.Number == at.File && f.Size > at.Pos:
			n += f.Size - at.Pos
		}
	}
	return n
}
