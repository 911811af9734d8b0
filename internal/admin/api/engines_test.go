package api

import "testing"

func TestValidationOfRequestToChangeMySQLSeries(t *testing.T) {
	for req, valid := range map[SeriesRequest]bool{{2, "9.7"}: true, {0, "9.7"}: false, {2, ""}: false, {2, "9.7.4"}: false, {2, "latest"}: false} {
		if err := req.check(); (err == nil) != valid {
			t.Errorf("%+v: %v", req, err)
		}
	}
}
