package proxy

import (
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// Where the system prevents passing client addresses, the server sees every client as localhost. The node
// of that server then enforces the hosts of accounts itself: it admits a client on another machine only
// if localhost selects the same account as the client's address.

var errAccountHost = errors.New("the server cannot select the account for the client's address")

// EnforceHosts sets whether the proxy checks the hosts of accounts while Options.AddressFault reports an error.
func (p *Proxy) EnforceHosts(on bool) { p.enforcesHosts.Store(on) }

// addressesFail reports whether the local server should see client addresses, but cannot.
func (p *Proxy) addressesFail() bool {
	return p.clientAddresses.Load() && p.opt.AddressFault != nil && p.opt.AddressFault() != nil
}

// remoteAddress returns the address of a client that must not count as localhost, although this node's
// server would see it so. Otherwise it returns "".
func (s *session) remoteAddress() string {
	if p := s.port.proxy; !p.enforcesHosts.Load() || !p.addressesFail() {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	client := s.address(s.socket).Addr().Unmap().WithZone("")
	if !client.IsValid() || s.isLocalhost() || s.isLoopbackClient() {
		return ""
	}
	return client.String()
}

// uncheckedAddress is like remoteAddress, but leaves a forwarded session to the node of its server.
func (s *session) uncheckedAddress() string {
	client := s.remoteAddress()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Kind != RouteLocal {
		return ""
	}
	return client
}

// checkLoginHost examines the login before the server gets it. It sends a refusal with the sequence
// number seq. After an error, the session must end.
func (s *session) checkLoginHost(user string, seq byte) error {
	client := s.uncheckedAddress()
	if client == "" {
		return nil
	}
	if err := s.checkHost(user, client); !errors.Is(err, errAccountHost) {
		return err
	}
	denied := hostDenied(client)
	return errors.Join(&denied, s.write(wire.AppendError(nil, seq, denied)))
}

// refuseChangeOfHost ends the session if the packet is a COM_CHANGE_USER that checkHost refuses. It
// reports whether it has done so.
func (s *session) refuseChangeOfHost(packet []byte) bool {
	if len(packet) == wire.HeaderSize || packet[wire.HeaderSize] != wire.ComChangeUser {
		return false
	}
	client := s.uncheckedAddress()
	if client == "" || s.checkHost(wire.ParseChangeUser(packet[wire.HeaderSize:], 0).User, client) == nil {
		return false
	}
	s.finish(ending{kind: endRefused, always: true, failure: hostDenied(client)})
	return true
}

// checkHost also refuses a name without accounts, which the server might convert to another name.
func (s *session) checkHost(user, client string) error {
	socket.HandOff(s.socket)
	list := s.port.proxy.localAccounts(strings.Trim(user, "'")) // the server removes quotes around the name
	if list.err != nil {
		return list.err
	}
	if !selectsAsLocalhost(list.accounts, client) {
		return errAccountHost
	}
	return nil
}

// selectsAsLocalhost reports whether an address selects an account, and localhost selects the same one.
func selectsAsLocalhost(accounts []credential.Account, address string) bool {
	own, seen := credential.Select(accounts, address), credential.Select(accounts, "localhost")
	same := func(a, b credential.Account) bool { return a.Host == b.Host && a.Anonymous == b.Anonymous }
	return len(own) > 0 && slices.EqualFunc(own, seen, same)
}

func hostDenied(client string) wire.Error {
	return failure(wire.CodeAccessDenied, "28000", "Access denied for the client at "+client+"; this node cannot pass client addresses to MySQL, "+
		"so the user needs an account for any host, and none for localhost or this address (see proxy.account_hosts)")
}
