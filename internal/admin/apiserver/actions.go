package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// maxActions is the maximum number of records that wait to be written to the action log. Further
// records are dropped, and reported as errors in the node's diagnostic log.
const maxActions = 1000

// Action is one line of the action log, which records who changed the cluster.
type Action struct {
	Time time.Time `json:"time"` // when the request arrived
	// Client is the remote address.
	//
	// Certificate identifies the credential, which need not be a certificate. It is the common name
	// of the client's certificate, "join token", "token NAME", or "account USER" for a MySQL
	// account.
	//
	// By is the caller's self-reported identity.
	Client      string `json:"client"`
	Certificate string `json:"certificate"`
	By          string `json:"by,omitempty"`
	// Action is the route, such as /v1/switchover, and Detail the request's parameters, without
	// secrets.
	Action string            `json:"action"`
	Detail map[string]string `json:"detail,omitempty"`
	// Status is the HTTP status of the response; Problem is the name of the error, if any.
	Status  int         `json:"status"`
	Problem string      `json:"problem,omitempty"`
	Took    api.Seconds `json:"took_seconds"`
}

type actionKey struct{}

// addDetail adds key-value pairs to the request's record in the action log. It does nothing if the
// request is not being recorded.
func addDetail(ctx context.Context, pairs ...any) {
	a, ok := ctx.Value(actionKey{}).(*Action)
	if !ok {
		return
	}
	if a.Detail == nil {
		a.Detail = map[string]string{}
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		if v := fmt.Sprint(pairs[i+1]); v != "" && len(v) < api.MaxBody/1024 {
			a.Detail[fmt.Sprint(pairs[i])] = v
		}
	}
}

// withActionLog wraps next so that each request is added to the action log when the request ends.
// Read-only requests are omitted. Unauthenticated requests are also omitted, because anyone could
// fill the disk with them; they appear only in the node's diagnostic log.
func (s *Server) withActionLog(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s.o.Actions == nil || r.Method == http.MethodGet || r.URL.Path == api.OpenClone.Path {
			next(w, r)
			return
		}
		a := &Action{
			Time: time.Now().UTC(), Client: r.RemoteAddr, By: display.Prefix(r.Header.Get(api.ByHeader), api.MaxBy),
			Action: r.URL.Path, Status: http.StatusOK,
		}
		if hasCertificate(r) {
			a.Certificate = r.TLS.VerifiedChains[0][0].Subject.CommonName
		}
		next(&statusWriter{w, a}, r.WithContext(context.WithValue(r.Context(), actionKey{}, a)))
		authenticated := a.Certificate != "" // set by requireAccess
		if !authenticated && (r.URL.Path != api.Join.Path || a.Status != http.StatusOK) {
			return
		}
		if !authenticated {
			a.Certificate = "join token"
		}
		a.Took = api.Seconds(time.Since(a.Time))
		s.Record(a)
	}
}

// Record adds an action to the action log without blocking. The Server records admin API requests
// itself. Other packages call Record for changes that do not go through the admin API.
func (s *Server) Record(a *Action) {
	if s.o.Actions == nil {
		return
	}
	select {
	case s.actions <- a:
	default:
		s.logDroppedAction(a, errors.New("the write queue is full"))
	}
}

func (s *Server) logDroppedAction(a *Action, err error) {
	s.log.Error("action not recorded", telemetry.KeyName, a.Action, telemetry.KeyClient, a.Client, telemetry.KeyUser, a.By, telemetry.KeyError, err)
}

// writeActions writes queued actions in the background, so that requests do not block on a stalled
// disk. When stop is closed, it drains the queue and returns.
func (s *Server) writeActions(stop <-chan struct{}) {
	write := func(a *Action) {
		b, err := json.Marshal(a)
		if err == nil {
			_, err = s.o.Actions.Write(append(b, '\n'))
		}
		if err != nil {
			s.logDroppedAction(a, err)
		}
	}
	for {
		select {
		case a := <-s.actions:
			write(a)
		case <-stop:
			for {
				select {
				case a := <-s.actions:
					write(a)
				default:
					return
				}
			}
		}
	}
}

// statusWriter records the HTTP status of a response in an Action.
type statusWriter struct {
	http.ResponseWriter
	a *Action
}

// WriteHeader records the status and sends it.
func (w *statusWriter) WriteHeader(code int) {
	w.a.Status = code
	w.ResponseWriter.WriteHeader(code)
}

// Unwrap lets http.ResponseController reach the underlying writer.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
