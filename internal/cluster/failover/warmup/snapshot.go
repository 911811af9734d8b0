package warmup

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

const (
	// chunkBytes is the maximum amount of snapshot data in one response. It keeps the response
	// within the transport's size limit for calls.
	chunkBytes = 1 << 20
	// maxEncoded limits the size of a snapshot, both compressed and uncompressed. It leaves room
	// for base64 encoding and for names.
	maxEncoded   = 2 * (sqladmin.MaxPageSetBytes + sqladmin.MaxRangeBytes)
	fetchTimeout = time.Minute
)

// snapshot describes the contents of an InnoDB buffer pool as two compressed JSON documents: the
// list of cached pages, and the key ranges that those pages hold. A file of an earlier release has
// only the first document. The field version is a hash of the data.
type snapshot struct {
	version string
	data    []byte
}

func encode(set sqladmin.WorkingSet) (*snapshot, error) {
	var data bytes.Buffer
	compressor := gzip.NewWriter(&data)
	documents := json.NewEncoder(compressor)
	if err := errors.Join(documents.Encode(set.Pages), documents.Encode(set.Ranges), compressor.Close()); err != nil {
		return nil, fmt.Errorf("encode page set: %w", err)
	}
	return &snapshot{fmt.Sprintf("%x", sha256.Sum256(data.Bytes())), data.Bytes()}, nil
}

func (s *snapshot) decode() (set sqladmin.WorkingSet, err error) {
	text, err := gzip.NewReader(bytes.NewReader(s.data))
	if err != nil {
		return set, fmt.Errorf("decode page set: %w", err)
	}
	documents := json.NewDecoder(io.LimitReader(text, maxEncoded))
	if err = documents.Decode(&set.Pages); err == nil && documents.More() {
		err = documents.Decode(&set.Ranges)
	}
	if err != nil {
		return set, fmt.Errorf("decode page set: %w", err)
	}
	return set, nil
}

// Request asks the master for a chunk of its snapshot, the encoded list of pages in its buffer
// pool. The field Known is the snapshot version that the caller already has. If that version is
// still current, no data is returned.
type Request struct {
	Known  string `json:"known"`
	Offset uint   `json:"offset"`
}

// Chunk is a part of a snapshot. Version is empty if there is no new snapshot.
type Chunk struct {
	Version string `json:"version"`
	Data    []byte `json:"data"`
	Last    bool   `json:"last"`
}

// Answer returns a part of this node's snapshot. It may be called concurrently with Run.
func (w *Warmer) Answer(req Request) Chunk {
	s := w.saved.Load()
	if s == nil || s.version == req.Known || req.Offset > uint(len(s.data)) {
		return Chunk{}
	}
	rest := s.data[req.Offset:]
	return Chunk{Version: s.version, Data: rest[:min(len(rest), chunkBytes)], Last: len(rest) <= chunkBytes}
}

// fetch returns the master's snapshot. It returns nil if the master has no new snapshot, or if the
// master replaces its snapshot during the transfer.
func (w *Warmer) fetch(ctx context.Context) (*snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	s := &snapshot{}
	for range maxEncoded / chunkBytes {
		chunk, err := w.o.AskMaster(ctx, Request{Known: w.loaded, Offset: uint(len(s.data))})
		if err != nil || chunk.Version == "" || (s.version != "" && chunk.Version != s.version) {
			return nil, err
		}
		s.version, s.data = chunk.Version, append(s.data, chunk.Data...)
		if chunk.Last {
			return s, nil
		}
	}
	return nil, fmt.Errorf("fetch page set: it exceeds %d bytes", maxEncoded)
}
