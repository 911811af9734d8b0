package queryevent

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// loggedBody is the body of the query event that MySQL 9.7.4 logged for the statement that
// loggedExecution describes. The SQL text is omitted.
const loggedBody = "0b000000030000000100003800" + "0000000000" + "012000a04500000000" + "0603737464" + "04ff00ff00ff00" + "050653595354454d" +
	"0c016100" + "0d931209" + "111700000000000000" + "12ff00" + "1300" + "6100"

func loggedExecution() Execution {
	return Execution{
		Text: []byte("alter table t modify id bigint, add z datetime(6) default now(6)"), Schema: "a", Session: 11, Started: 1798223241_594579,
		SQLMode: 0x45a00020, TimeZone: "SYSTEM", Collations: [4]uint16{45, 255, 255, 255}, ClientCollations: []uint16{45, 255}, AutoIncrement: [2]uint16{1, 1},
		ForeignKeyChecks: true, UniqueChecks: true, ExplicitDefaults: true,
	}
}

func TestEveryDifferenceInSessionSettingsIsDetected(t *testing.T) {
	e := loggedExecution()
	parse := func(bodyHex string) Logged {
		body, _ := hex.DecodeString(bodyHex)
		events := binlog.AppendGTID(nil, binlog.Transaction{GTID: gtid.GTID{GNO: 1}}, 1, time.Now(), 0)
		logged, ok := ParseLogged(binlog.AppendEvent(events, binlog.Header{Timestamp: 1798223241, Type: binlog.Query}, append(body, e.Text...), 0))
		if !ok {
			t.Fatal("not parsed")
		}
		return logged
	}
	logged := parse(loggedBody)
	if d := logged.Difference(&e); d != "" {
		t.Fatalf("differs in %s", d)
	}
	mode, err := ParseSQLMode("ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION")
	if _, unknown := ParseSQLMode("ANSI,FUTURE"); mode != e.SQLMode || err != nil || unknown == nil {
		t.Errorf("sql_mode is %x, %v; an unknown mode gives %v", mode, err, unknown)
	}
	for field := range reflect.TypeFor[Execution]().Fields() {
		other := loggedExecution()
		v := reflect.ValueOf(&other).Elem().FieldByIndex(field.Index)
		if v.Kind() == reflect.Array || v.Kind() == reflect.Slice {
			v = v.Index(v.Len() - 1)
		}
		switch {
		case v.CanUint():
			v.SetUint(v.Uint() + 1)
		case v.CanInt():
			v.SetInt(v.Int() + 1)
		case v.Kind() == reflect.Bool:
			v.SetBool(!v.Bool())
		default:
			v.SetString("other")
		}
		unused := field.Name == "ExplicitDefaults" || field.Name == "DefaultEncryption"
		if d := logged.Difference(&other); (d == "") != unused {
			t.Errorf("another %s: the difference is %q", field.Name, d)
		}
	}
	copying := loggedExecution()
	copying.SQLMode |= 1 << sqlModeBits["NO_AUTO_VALUE_ON_ZERO"]
	if d := logged.Difference(&copying); d != "" {
		t.Errorf("the mode that the server sets during a copy differs in %s", d)
	}
	if d := parse(strings.Replace(loggedBody, "2000a045", "2000a845", 1)).Difference(&e); d != "sql_mode" {
		t.Errorf("with NO_AUTO_VALUE_ON_ZERO only in the log, the difference is %q", d)
	}
	for name, variable := range map[string]string{"unknown": "630000", "lc_time_names": "070500"} {
		body := "0b000000030000000100003b00" + loggedBody[26:len(loggedBody)-4] + variable + "6100"
		if parse(body).Difference(&e) == "" {
			t.Errorf("a further status variable (%s) is ignored", name)
		}
	}
}
