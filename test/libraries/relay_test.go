package libraries

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// relay forwards the connections of one run to a server, and pauses before one of their commands. It
// terminates TLS, which some drivers use by default.
type relay struct {
	target      string
	certificate tls.Certificate
	pauseAt     int           // the number of the command that waits, from 1; 0 for none
	resume      chan struct{} // closing it ends the pause
	observe     func()        // if set, it is called before each command is forwarded

	listener  net.Listener
	mu        sync.Mutex // also guards the decoders
	commands  []string   // those that the client has sent, apart from COM_QUIT, with the codes of their errors
	addresses []string   // those from which the server was connected
	open      int        // the number of connections that have not ended
}

// listen accepts connections until the listener is closed, or the test ends. Each connection ends when one of its
// sides closes.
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
	r.opened(server)
	defer r.closed()
	if _, err := copyPacket(client, server); err != nil { // the greeting
		return err
	}
	login, err := copyPacket(server, client)
	if err != nil {
		return err
	}
	if len(login.payload()) == wire.TLSRequestSize {
		client = tls.Server(client, &tls.Config{Certificates: []tls.Certificate{r.certificate}})
		server = tls.Client(server, &tls.Config{InsecureSkipVerify: true})
	}
	d := &decoder{statements: map[uint32]string{}}
	go r.forwardResponses(client, server, d)
	return r.forwardCommands(server, client, d)
}

func (r *relay) forwardCommands(server, client net.Conn, d *decoder) error {
	from := bufio.NewReader(client)
	for {
		p, err := readPacket(from)
		if err != nil {
			return err
		}
		if p.beginsCommand() {
			r.admit(p, d)
		}
		if _, err := server.Write(p); err != nil {
			return err
		}
	}
}

// admit records a command, and returns when it may be forwarded.
func (r *relay) admit(command packet, d *decoder) {
	r.mu.Lock()
	r.commands = append(r.commands, d.describe(command.payload()))
	number := len(r.commands)
	r.mu.Unlock()
	if r.observe != nil {
		r.observe()
	}
	if number == r.pauseAt {
		<-r.resume
	}
}

func (r *relay) forwardResponses(client, server net.Conn, d *decoder) error {
	defer client.Close()
	from, to := bufio.NewReader(server), bufio.NewWriter(client)
	defer to.Flush()
	for {
		p, err := readPacket(from)
		if err != nil {
			return err
		}
		if p.beginsResponse() {
			r.noteResponse(p, d)
		}
		to.Write(p) // Flush returns the error
		if from.Buffered() > 0 {
			continue
		}
		if err := to.Flush(); err != nil {
			return err
		}
	}
}

func (r *relay) noteResponse(response packet, d *decoder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d.response(response.payload())
	if e, ok := wire.ParseError(response.payload()); ok && len(r.commands) > 0 {
		r.commands[len(r.commands)-1] += fmt.Sprint(errorMark, e.Code)
	}
}

func (r *relay) opened(server net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addresses = append(r.addresses, server.LocalAddr().String())
	r.open++
}

func (r *relay) closed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open--
}

// idle reports whether all connections have ended.
func (r *relay) idle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open == 0
}

// connectedFrom reports whether the server has seen one of the relay's connections come from an address.
func (r *relay) connectedFrom(address string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Contains(r.addresses, address)
}

func (r *relay) count() int { return len(r.sent()) }

// sent returns the commands so far.
func (r *relay) sent() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.commands)
}

// String lists the beginnings of the commands from the paused one on, or of all commands if there was no pause.
func (r *relay) String() string {
	commands := r.sent()
	var list []string
	for _, command := range commands[min(max(r.pauseAt-1, 0), len(commands)):] {
		list = append(list, abbreviate(command, 50))
	}
	return strings.Join(list, "; ")
}

// packet is a header with its payload.
type packet []byte

func readPacket(from io.Reader) (packet, error) {
	p := make(packet, wire.HeaderSize)
	if _, err := io.ReadFull(from, p); err != nil {
		return nil, err
	}
	p = append(p, make(packet, wire.PayloadLen(p))...)
	_, err := io.ReadFull(from, p.payload())
	return p, err
}

func copyPacket(to io.Writer, from io.Reader) (packet, error) {
	p, err := readPacket(from)
	if err != nil {
		return nil, err
	}
	_, err = to.Write(p)
	return p, err
}

func (p packet) payload() []byte { return p[wire.HeaderSize:] }
func (p packet) sequence() byte  { return p[wire.HeaderSize-1] }

// beginsCommand reports whether a client's packet begins a command other than COM_QUIT.
func (p packet) beginsCommand() bool {
	return p.sequence() == 0 && len(p.payload()) > 0 && p.payload()[0] != wire.ComQuit
}

// beginsResponse reports whether a server's packet begins the response to a command of one packet.
func (p packet) beginsResponse() bool { return p.sequence() == 1 && len(p.payload()) > 0 }

func selfSignedCertificate(t *testing.T) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	fixture.NoError(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "relay"}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 0, 1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	fixture.NoError(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}
