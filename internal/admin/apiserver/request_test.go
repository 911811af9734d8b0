package apiserver

import (
	"net/http/httptest"
	"strings"
)

// serveRequest sends a request to the server without a connection.
func serveRequest(s *Server, method, path, body string) *httptest.ResponseRecorder {
	rec := httptest.NewRecorder()
	s.Handler().ServeHTTP(rec, httptest.NewRequest(method, path, strings.NewReader(body)))
	return rec
}
