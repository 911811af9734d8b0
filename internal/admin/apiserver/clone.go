package apiserver

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// HandleClone serves api.OpenClone, the donor's side of a clone stream. dial connects to the node's
// mysqld.
func HandleClone(dial func(context.Context) (net.Conn, error)) Handler {
	return Handler{api.OpenClone, func(s *Server, w http.ResponseWriter, r *http.Request) { s.serveClone(w, r, dial) }}
}

func (s *Server) serveClone(w http.ResponseWriter, r *http.Request, dial func(context.Context) (net.Conn, error)) {
	if r.Header.Get("Upgrade") != api.CloneProtocol {
		s.fail(w, r, api.BadRequest("no_upgrade", "this route is for other members only", ""))
		return
	}
	server, err := dial(r.Context())
	if err != nil {
		s.fail(w, r, err)
		return
	}
	defer server.Close()
	c, buf, err := http.NewResponseController(w).Hijack()
	if err != nil {
		s.fail(w, r, err)
		return
	}
	defer c.Close()
	stop := context.AfterFunc(r.Context(), func() { _ = c.Close() })
	defer stop()
	_ = c.SetDeadline(time.Time{})
	if _, err := io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+api.CloneProtocol+"\r\n\r\n"); err != nil {
		return
	}
	_ = api.Pipe(api.BufferedConn(c, buf.Reader), server, nil) // ignore the error, because the member that receives the clone reports failures
}
