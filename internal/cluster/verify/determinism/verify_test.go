package determinism

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestSessionVariablesAreVerifiedByOneQueryAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commits = 100
		suspects := make(chan string, commits)
		reading := make(chan bool, commits)
		unlock := make(chan bool)
		m := New(Options{Logger: slog.New(slog.DiscardHandler), Suspect: func(tables []table.Name) { suspects <- tables[0].Name }})
		read := func(context.Context) (variables, error) {
			reading <- true
			<-unlock
			return variables{timeZone: "UTC"}, nil
		}
		for i := range commits {
			logged := variables{timeZone: "UTC"}
			if i == 7 {
				logged[timeZone] = "+01:00"
			}
			go m.verify(t.Context(), logged, read, []table.Name{{Name: fmt.Sprint("t", i)}}, nil)
		}
		synctest.Wait()
		if len(reading) != 1 {
			t.Errorf("%d queries wait for the lock", len(reading))
		}
		close(unlock)
		synctest.Wait()
		if len(reading) != commits || len(suspects) != 1 || <-suspects != "t7" {
			t.Errorf("%d of %d commits were verified; only t7 must be checked", len(reading), commits)
		}
	})
}
