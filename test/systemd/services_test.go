package systemd

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// services are what the recipes expect outside the cluster: an object store, a webhook and a
// heartbeat service. They have the recipes' host names, and only the site's machines reach them.
type services struct {
	mu         sync.Mutex
	messages   []message
	heartbeats int
}

// message is the generic body of a webhook, as docs/operate/alert-receivers.md describes it.
type message struct {
	Event, Sender string
	ClusterName   string `json:"cluster_name"`
	Problems      []problem
	Events        []event
}

type problem struct{ Name, Member string }

type event struct{ Kind, From, Member string }

// startServices serves HTTPS in the network namespace of the operator's machine. All machines trust
// the server's certificate, which is valid for *.example.com.
func startServices(t *testing.T, s *site) *services {
	t.Helper()
	store := s3test.Start(t, *s3Server)
	store.AddBucket(t, "orders-backups")
	v := &services{}
	routes := http.NewServeMux()
	routes.Handle("s3.example.com/", httputil.NewSingleHostReverseProxy(store.URL()))
	routes.HandleFunc("POST alerts.example.com/webhook", v.receiveMessage)
	routes.HandleFunc("GET alerts.example.com/heartbeat", v.receiveHeartbeat)
	server := &httptest.Server{Config: &http.Server{Handler: routes}}
	err := s.operator.lab.Within(len(s.hosts)+1, func() (err error) {
		server.Listener, err = net.Listen("tcp", s.operator.clientAddr+":443")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	t.Cleanup(server.CloseClientConnections) // a destroyed machine never completes its requests
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for _, m := range append(slices.Clone(s.hosts), s.operator) {
		m.run(t, fmt.Sprintf("echo '%s s3.example.com alerts.example.com' >>/etc/hosts", s.operator.clientAddr))
		m.writeFile(t, "/etc/ssl/certs/ca-certificates.crt", string(certificate))
	}
	return v
}

func (v *services) receiveMessage(w http.ResponseWriter, r *http.Request) {
	var m message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.messages = append(v.messages, m)
}

func (v *services) receiveHeartbeat(http.ResponseWriter, *http.Request) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.heartbeats++
}

func (v *services) countHeartbeats() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.heartbeats
}

// awaitMessage waits until the webhook has received a matching message from the cluster named orders.
func (v *services) awaitMessage(t *testing.T, what string, matches func(message) bool) {
	t.Helper()
	testenv.EventuallyNil(t, what, func() error {
		v.mu.Lock()
		defer v.mu.Unlock()
		if slices.ContainsFunc(v.messages, func(m message) bool { return m.ClusterName == "orders" && matches(m) }) {
			return nil
		}
		return fmt.Errorf("the webhook has received only %+v", v.messages)
	})
}
