package libraries

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// relay forwards the connections of one transfer to a node, and pauses before one of their commands. It
// terminates TLS, which some drivers use by default.
type relay struct {
	target      string
	certificate tls.Certificate
	pauseAt     int           // the number of the command that waits, from 1; 0 for none
	resume      chan struct{} // closing it ends the pause

	listener net.Listener
	mu       sync.Mutex
	commands []string // those that the client has sent, apart from COM_QUIT
}

// listen accepts connections until the test ends. Each connection ends when one of its sides closes.
func (r *relay) listen(t *testing.T) {
	var err error
	r.listener, err = net.Listen("tcp", "127.0.0.1:0")
	fixture.NoError(t, err)
	t.Cleanup(func() { r.listener.Close() })
	go func() {
		for {
			client, err := r.listener.Accept()
			if err != nil {
				return
			}
			go r.forward(client) // the client reports a failure
		}
	}()
}

func (r *relay) port() int { return r.listener.Addr().(*net.TCPAddr).Port }

func (r *relay) forward(client net.Conn) error {
	defer client.Close()
	server, err := net.Dial("tcp", r.target)
	if err != nil {
		return err
	}
	defer server.Close()
	if _, err := r.copyPacket(client, server); err != nil { // the greeting
		return err
	}
	login, err := r.copyPacket(server, client)
	if err != nil {
		return err
	}
	if len(login) == wire.TLSRequestSize {
		client = tls.Server(client, &tls.Config{Certificates: []tls.Certificate{r.certificate}})
		server = tls.Client(server, &tls.Config{InsecureSkipVerify: true})
	}
	go func() {
		io.Copy(client, server)
		client.Close()
	}()
	for {
		if _, err := r.copyPacket(server, client); err != nil {
			return err
		}
	}
}

// copyPacket forwards one packet, and returns its payload.
func (r *relay) copyPacket(to io.Writer, from io.Reader) ([]byte, error) {
	header := make([]byte, wire.HeaderSize)
	if _, err := io.ReadFull(from, header); err != nil {
		return nil, err
	}
	payload := make([]byte, wire.PayloadLen(header))
	if _, err := io.ReadFull(from, payload); err != nil {
		return nil, err
	}
	if isCommand(header, payload) && r.record(payload) == r.pauseAt {
		<-r.resume
	}
	_, err := to.Write(append(header, payload...))
	return payload, err
}

// isCommand reports whether a packet begins a command other than COM_QUIT. Only commands and the
// greeting have the sequence number 0.
func isCommand(header, payload []byte) bool {
	const protocolVersion = 10 // begins the greeting
	return header[wire.HeaderSize-1] == 0 && len(payload) > 0 && payload[0] != protocolVersion && payload[0] != wire.ComQuit
}

// record notes a command, and returns its number.
func (r *relay) record(payload []byte) int {
	text := fmt.Sprintf("command %#x", payload[0])
	if payload[0] == wire.ComQuery {
		text = strings.TrimLeft(string(payload[1:]), "\x00\x01") // an empty list of query attributes
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commands = append(r.commands, fmt.Sprintf("%.50s", strings.Join(strings.Fields(text), " ")))
	return len(r.commands)
}

func (r *relay) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.commands)
}

// String lists the commands from the paused one on, or all commands if there was no pause.
func (r *relay) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	skipped := min(max(r.pauseAt-1, 0), len(r.commands))
	return strings.Join(r.commands[skipped:], "; ")
}

func selfSignedCertificate(t *testing.T) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	fixture.NoError(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "relay"}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 0, 1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	fixture.NoError(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}
