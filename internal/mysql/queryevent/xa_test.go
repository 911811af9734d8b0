package queryevent

import (
	"bytes"
	"os"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// transactions returns the transactions in a binary log from a real server.
func transactions(t testing.TB, file string) [][]byte {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var list [][]byte
	for at := binlog.MagicSize; at < len(b); {
		h, err := binlog.ParseHeader(b[at:])
		if err != nil {
			t.Fatal(err)
		}
		size := uint64(h.Size)
		if h.Type == binlog.GTID || h.Type == binlog.GTIDTagged {
			tx, err := binlog.ParseGTID(b[at : at+int(h.Size)])
			if err != nil {
				t.Fatal(err)
			}
			size = tx.Length
			list = append(list, b[at:at+int(size)])
		}
		at += int(size)
	}
	return list
}

func TestXATransactionsAreRecognized(t *testing.T) {
	var x XAReader
	defer x.Close()
	kinds := map[XAKind]int{}
	payloads := 0
	for _, events := range transactions(t, mixedFile) {
		id, kind, err := x.Read(bytes.NewReader(events))
		if err != nil {
			t.Fatal(err)
		}
		if (id == "") != (kind == XANone) {
			t.Errorf("kind %d with the identifier %q", kind, id)
		}
		if kind != XANone && !MayBeXA(events) {
			t.Errorf("%s is overlooked", id)
		}
		if kind == XANone && MayBeXA(events) {
			payloads++
		}
		kinds[kind]++
	}
	t.Logf("%v, %d payloads", kinds, payloads)
	if kinds[XAPrepared] == 0 || kinds[XAOnePhase] == 0 || kinds[XADecided] == 0 || payloads == 0 {
		t.Errorf("kinds %v, %d payloads", kinds, payloads)
	}
	for k := range XAKind(numXAKinds) {
		if kinds[k] == 0 {
			t.Errorf("no transaction of kind %d", k)
		}
	}
}

func FuzzReadXA(f *testing.F) {
	for _, events := range transactions(f, mixedFile) {
		f.Add(events)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var x XAReader
		defer x.Close()
		_, kind, err := x.Read(bytes.NewReader(b))
		if err == nil && kind != XANone && !MayBeXA(b) && oneGTID(b) {
			t.Errorf("a transaction of kind %d is overlooked", kind)
		}
	})
}

const mixedFile = "../binlog/testdata/mixed-9.7.4.binlog"

// oneGTID reports whether the first event is a GTID event and the second is not, as in every valid
// transaction.
func oneGTID(b []byte) bool {
	for n := range 2 {
		h, err := binlog.ParseHeader(b)
		if err != nil || (h.Type == binlog.GTID || h.Type == binlog.GTIDTagged) != (n == 0) || int(h.Size) > len(b) {
			return false
		}
		b = b[h.Size:]
	}
	return true
}
