package upgrade

import (
	"bytes"
	"encoding/binary"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The upgrade names a CDC tool that it would stop. The owner accepts the missing rows on the previous
// release, and the tool then continues at its position.
func TestReaderIsAllowedDuringUpgrade(t *testing.T) {
	testenv.OnlyFull(t)
	c, install := startPrevious(t)
	ctx := fixture.Timeout(t, 10*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE USER cdc IDENTIFIED BY 'secret-1'",
		"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO cdc", "CREATE TABLE shop.orders (id VARCHAR(20) PRIMARY KEY)",
		"CREATE TABLE shop.items (id INT PRIMARY KEY, o VARCHAR(20), FOREIGN KEY (o) REFERENCES shop.orders (id) ON DELETE CASCADE)",
		"INSERT INTO shop.orders VALUES ('cascaded')"))
	status := strings.Fields(fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "SHOW BINARY LOG STATUS"))
	position, err := strconv.ParseUint(status[1], 10, 32)
	fixture.NoError(t, err)
	fixture.NoError(t, c.Exec(ctx, "DELETE FROM shop.orders"))
	fixture.NoError(t, readLog(t, c.Nodes[0].RW, status[0], uint32(position), "cascaded"))

	fixture.NoError(t, install())
	if out, err := c.Run(ctx, "rolling-restart", "--outdated"); err == nil || !strings.Contains(err.Error(), "phxsql reader allow cdc") {
		t.Fatalf("the upgrade does not name the reader: %s, %v", out, err)
	}
	fixture.MustRun(t, ctx, c, "reader", "allow", "cdc", "--accept", "missing_cascades")
	fixture.MustRun(t, ctx, c, "rolling-restart", "--outdated")
	awaitVersion(t, ctx, c, release.Current)
	for _, n := range c.Nodes {
		fixture.NoError(t, readLog(t, n.RW, status[0], uint32(position), "cascaded"))
	}
	fixture.MustRun(t, ctx, c, "reader", "forget", "cdc")
	testenv.Eventually(t, "a refusal without the acceptance", func() bool {
		err := readLog(t, c.Nodes[0].RW, status[0], uint32(position), "cascaded")
		return err != nil && strings.Contains(err.Error(), "shop.items")
	})
}

// readLog reads the binary log up to a text, and stays connected.
func readLog(t *testing.T, port, file string, position uint32, text string) error {
	socket, err := net.Dial("tcp", port)
	fixture.NoError(t, err)
	t.Cleanup(func() { socket.Close() })
	fixture.NoError(t, socket.SetDeadline(time.Now().Add(time.Minute)))
	conn := client.New(socket, client.Options{})
	fixture.NoError(t, conn.Handshake(client.Config{User: "cdc", Password: "secret-1", Collation: wire.CharsetUTF8MB4}))
	fixture.NoError(t, conn.Exec("SET @source_binlog_checksum = 'CRC32'"))
	request := binary.LittleEndian.AppendUint32([]byte{wire.ComBinlogDump}, position)
	request = binary.LittleEndian.AppendUint32(append(request, 0, 0), 7)
	fixture.NoError(t, conn.Send(append(request, file...)))
	for {
		p, err := conn.ReadPacket()
		if refusal, ok := wire.ParseError(p); ok {
			return refusal
		}
		if err != nil || bytes.Contains(p, []byte(text)) {
			return err
		}
	}
}
