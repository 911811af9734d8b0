package rebuild

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

func TestSummaryOfTrimmedLogSurvivesEncodingAndDecoding(t *testing.T) {
	set, err := gtid.ParseSet("0f0e0d0c-0b0a-0908-0706-050403020100:1-9:20")
	if err != nil {
		t.Fatal(err)
	}
	want := journal.Base{
		Next: 77, Executed: set, Members: []byte(`{"cluster":"c"}`),
		Epoch: journal.Epoch{Number: 4, Node: 2, ServerUUID: gtid.UUID{1, 2}, Instance: 70},
	}
	if want.Files, err = journal.DecodeFiles([]byte(`{"number":3,"end":5000,"epoch":4,"previous":"0f0e0d0c-0b0a-0908-0706-050403020100:1-5"}`)); err != nil {
		t.Fatal(err)
	}
	f := toBaseFile(want, "log")
	got, err := f.base()
	if err != nil || got.Next != 77 || !got.Executed.Equal(set) || got.Epoch != want.Epoch || string(got.Members) != string(want.Members) ||
		got.Files.Position() != want.Files.Position() || got.Files.Start() != want.Files.Start() {
		t.Errorf("got %+v, %v", got, err)
	}
	f.Format = 2
	if _, err := f.base(); err == nil {
		t.Error("a newer format was read")
	}
}
