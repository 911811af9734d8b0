package archive

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// A process can read back and verify its own objects without the secret key, but other processes
// cannot read them. A new full backup causes the keys of older objects to be dropped.
func TestWriterDecryptsUploadedObjectsWithCachedKeys(t *testing.T) {
	public, _, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	to, err := ParseRecipients(public)
	if err != nil {
		t.Fatal(err)
	}
	ctx, store := t.Context(), folder{root: t.TempDir()}
	a, m := Of(store, "SHOP"), NewKeyCache()
	a.SetKeyCache(m)
	put := func(first, last paxos.Instance) Span {
		var entries []paxos.Entry
		for i := first; i <= last; i++ {
			entries = append(entries, paxos.Entry{Instance: i, Kind: paxos.Noop})
		}
		s, err := a.PutLog(ctx, entries, time.Unix(1, 0), to)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	old, s := put(1, 4), put(5, 9)
	c, err := a.PutFullBackup(ctx, FullBackup{Through: 9, Next: 5, Newest: time.Unix(1, 0)}, Manifest{}, to, func(w io.Writer) error {
		_, err := w.Write([]byte("rows"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if !m.HasCopy(c) || !m.HasLog(s) || m.HasLog(old) {
		t.Errorf("keys cached: the backup %v, the log after it %v, the log before it %v", m.HasCopy(c), m.HasLog(s), m.HasLog(old))
	}
	entries, err := a.ReadLog(ctx, s, m.Keys())
	if err != nil || len(entries) != 5 {
		t.Fatalf("%d entries, %v", len(entries), err)
	}
	manifest, err := a.Manifest(ctx, c, m.Keys())
	if err != nil {
		t.Fatal(err)
	}
	r, err := a.Data(ctx, c, manifest, m.Keys())
	if err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(r); err != nil || string(b) != "rows" {
		t.Errorf("the data are %q, %v", b, err)
	}
	if _, err := a.ReadLog(ctx, old, m.Keys()); !errors.Is(err, ErrKeyNotCached) || errors.Is(err, ErrDamaged) {
		t.Errorf("an object whose key was dropped: %v", err)
	}
	if _, err := a.ReadLog(ctx, s, NewKeyCache().Keys()); !errors.Is(err, ErrKeyNotCached) {
		t.Errorf("another process: %v", err)
	}
	name := "SHOP/" + logFolder + "/" + s.name()
	b, err := store.Get(ctx, name)
	if err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(b, []byte("-> X25519")); n != 1 {
		t.Errorf("the object can be opened by %d keys", n)
	}
	for _, i := range []int{len(b) / 4, len(b) / 2, len(b) - 1} { // corrupt the header, the body and the last byte in turn
		bad := bytes.Clone(b)
		bad[i] ^= 1
		if err := store.Put(ctx, name, bad); err != nil {
			t.Fatal(err)
		}
		if _, err := a.ReadLog(ctx, s, m.Keys()); !errors.Is(err, ErrDamaged) {
			t.Errorf("with byte %d of %d changed: %v", i, len(b), err)
		}
	}
	if _, err := Of(store, "SHOP").putLog(ctx, s, Anchor{}, entries, to); err != nil { // as an earlier release does
		t.Fatal(err)
	}
	if _, err := a.ReadLog(ctx, s, m.Keys()); !errors.Is(err, ErrKeyNotCached) || errors.Is(err, ErrDamaged) {
		t.Errorf("an object that another process has written again: %v", err)
	}
	if err := a.DeleteLog(ctx, s); err != nil || m.HasLog(s) {
		t.Errorf("the key of a deleted object is still cached, %v", err)
	}
}

func TestResultOfTestRestoreIsStored(t *testing.T) {
	ctx, store := t.Context(), folder{root: t.TempDir()}
	a := Of(store, "SHOP")
	if got, err := a.TestRestore(ctx); err != nil || got != (TestRestore{}) {
		t.Errorf("before the first one: %+v, %v", got, err)
	}
	want := TestRestore{At: time.Unix(9, 0).UTC(), LastSuccess: time.Unix(5, 0).UTC(), Copy: "ABC", Failure: "damaged", Failures: 2}
	if err := a.PutTestRestore(ctx, want); err != nil {
		t.Fatal(err)
	}
	if got, err := a.TestRestore(ctx); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
	if err := store.Put(ctx, "SHOP/"+testRestoreName, []byte("{")); err != nil {
		t.Fatal(err)
	}
	if got, err := a.TestRestore(ctx); err != nil || got != (TestRestore{}) {
		t.Errorf("a corrupt record: %+v, %v", got, err)
	}
}
