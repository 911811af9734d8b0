package protocol

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A MySQL 5.7 replica cannot log in with caching_sha2_password, and MySQL 9 lacks
// mysql_native_password. The proxy therefore converts between the two plugins, for each account for
// which Config.NativeHash returns a hash. It uses mysql_native_password with the client, and
// caching_sha2_password with the server; see wire.BridgedPassword. The server decides whether the
// login succeeds.

// bridgeServer handles a server packet when the proxy converts a mysql_native_password login to
// caching_sha2_password. It reports whether the packet must be hidden from the client. If the
// packet is an authentication switch request, bridgeServer may change the plugin name in place.
func (h *Handshake) bridgeServer(payload []byte, step *Step) (hidden bool) {
	a := &h.auth
	switch {
	case h.Phase != PhaseAuth || h.Key == nil || h.NativeHash == nil || len(payload) < 2:
		return false
	case payload[0] == wire.MarkEOF && bytes.HasPrefix(payload[1:], []byte(wire.CachingSHA2+"\x00")):
		if a.nativeHash = h.NativeHash(h.Login.User); a.nativeHash != nil && h.Login.Plugin == wire.NativePassword {
			copy(payload[1:], wire.NativePassword) // both plugin names have the same length
		}
		return false
	case payload[0] != wire.MarkMore || a.bridged == "":
		return false
	}
	if payload[1] == wire.PerformFullAuth {
		sent, err := h.sendPassword(h.seq+1, []byte(a.bridged))
		if err != nil {
			return false // forward the server's packet; the client does not expect that packet, so the login fails
		}
		step.ToServer = sent.ToServer
		a.shift--
	}
	a.shift--
	h.seq, h.clientWaiting = h.seq-1, true
	return true
}

// bridgeClient converts a client's mysql_native_password scramble to a caching_sha2_password
// response. It returns false if the packet is not such a scramble.
func (h *Handshake) bridgeClient(packet []byte) (step Step, ok bool) {
	a := &h.auth
	if a.nativeHash == nil || a.plugin != wire.NativePassword {
		return Step{}, false
	}
	a.bridged = wire.RecoverBridgedPassword(a.nativeHash, a.nonce, packet[wire.HeaderSize:])
	a.plugin, a.response = wire.CachingSHA2, wire.Scramble(a.bridged, a.nonce)
	return h.forward(wire.AppendPacket(nil, h.seq, a.response)), true
}
