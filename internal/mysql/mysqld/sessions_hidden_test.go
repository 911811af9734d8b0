package mysqld

import "testing"

func TestRoutinesThatChangeSessions(t *testing.T) {
	t.Parallel()
	s, _ := withClient(t)
	for _, c := range []struct {
		sql  string
		want bool
	}{
		{"CREATE FUNCTION d.plain() RETURNS INT DETERMINISTIC RETURN @@server_id", false},
		{"CREATE PROCEDURE d.p() SET @a = 1", false}, // CALL shows in the statements
		{"CREATE TRIGGER d.tr BEFORE INSERT ON d.t FOR EACH ROW SET @last = NEW.a", true},
		{"DROP TRIGGER d.tr", false},
		{"CREATE FUNCTION d.locks() RETURNS INT DETERMINISTIC RETURN GET_LOCK('a', 1)", true},
	} {
		must(t, s, c.sql)
		if got, err := s.Sessions.MayHide(bounded(t)); got != c.want || err != nil {
			t.Errorf("%s: %v, %v", c.sql, got, err)
		}
	}
}
