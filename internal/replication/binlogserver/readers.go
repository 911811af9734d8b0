package binlogserver

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Reader is a client that reads the binary log now.
type Reader struct {
	Connection uint32 // of its session with the server
	Account    string
	// Name is what it calls itself: a replica its server's UUID, others @phxsql_reader, or by the
	// number of the server that they pretend to be.
	Name     string
	ServerID uint32
	// File and Position are where it is, in the files as they are everywhere. Behind is how many
	// bytes of them follow.
	File     string
	Position uint64
	Behind   uint64
	Since    time.Time
	// Through is the instance of the log through which it has been sent everything.
	Through paxos.Instance
	// Ends says that it reads to the end that the log had, and no further.
	Ends bool
}

// progress is how far a reader has been sent the log. It is safe for concurrent use.
type progress struct {
	mu      sync.Mutex
	at      journal.Place
	through paxos.Instance
}

func (p *progress) set(at journal.Place) {
	p.mu.Lock()
	p.at = at
	p.mu.Unlock()
}

func (p *progress) get() journal.Place {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.at
}

// setThrough notes that everything through an instance has been sent.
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

// readers are the dumps under way.
type readers struct {
	mu  sync.Mutex
	all map[*dump]Reader
}

func (r *readers) add(d *dump, who Reader) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = map[*dump]Reader{}
	}
	r.all[d] = who
}

func (r *readers) remove(d *dump) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.all, d)
}

// Readers lists the clients that read the log here, by the numbers of their connections.
func (s *Server) Readers() []Reader {
	files := s.o.Journal.Binlog().Files
	s.readers.mu.Lock()
	defer s.readers.mu.Unlock()
	list := make([]Reader, 0, len(s.readers.all))
	for d, r := range s.readers.all {
		at := d.last.get()
		r.File, r.Position, r.Behind, r.Through = fileName(at.File), at.Pos, behind(files, at), d.last.getThrough()
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b Reader) int { return cmp.Compare(a.Connection, b.Connection) })
	return list
}

// Behind is how many bytes of the files follow a place that a Reader had.
func Behind(files []journal.File, file string, position uint64) uint64 {
	n, _ := parseFileName(file)
	return behind(files, journal.Place{File: n, Pos: position})
}

// behind is how many bytes of the files follow a place.
func behind(files []journal.File, at journal.Place) uint64 {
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
