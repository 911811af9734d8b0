package settings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

const gib = 1 << 30

func poolSetting(value string) *journal.Settings {
	return &journal.Settings{Values: map[string]journal.Setting{config.BufferPoolKey: {Value: value}}}
}

func TestBufferPoolMustFitEveryMember(t *testing.T) {
	large := memberMemory{1, peers.Memory{Node: 64 * gib, Machine: 64 * gib, BootID: "a"}}
	container := memberMemory{2, peers.Memory{Node: 4 * gib, Machine: 64 * gib, BootID: "b"}}
	neighbor := memberMemory{3, large.Memory}
	for _, c := range []struct {
		size    config.Size
		members []memberMemory
		want    string
	}{
		{56 * gib, []memberMemory{large}, "<nil>"},
		{57 * gib, []memberMemory{large}, "member 1 has room for 56GiB"},
		{3 * gib, []memberMemory{large, container}, "<nil>"},
		{4 * gib, []memberMemory{large, container}, "memory: member 2 has room for 3GiB"},
		{32 * gib, []memberMemory{large, neighbor}, "member 1 has room for 28GiB, member 3 has room for 28GiB"},
		{gib, []memberMemory{{1, peers.Memory{Node: gib, BufferPool: gib}}}, "<nil>"},
	} {
		if got := fmt.Sprint(checkPoolFits(c.size, c.members)); !strings.HasSuffix(got, c.want) {
			t.Errorf("%v on %v: %s, want %s", c.size, c.members, got, c.want)
		}
	}
}

func TestSmallMemberKeepsItsOwnBufferPool(t *testing.T) {
	small := peers.Memory{Node: 4 * gib, Machine: 4 * gib, BufferPool: 2 * gib}
	for want, s := range map[[2]config.Size]*journal.Settings{
		{2 * gib, 0}: {}, {3 * gib, 0}: poolSetting("3GiB"), {2 * gib, 32 * gib}: poolSetting("32GiB"),
	} {
		if size, tooLarge := chooseBufferPool(s, small); [2]config.Size{size, tooLarge} != want {
			t.Errorf("%v: %v and %v, want %v", s.Values, size, tooLarge, want)
		}
	}
}

// A test restore resolves the settings of the backup, and must not get a second large buffer pool.
func TestResolveKeepsBufferPoolOfFile(t *testing.T) {
	file := config.Default()
	if c, err := Resolve(file, poolSetting("32GiB")); err != nil || c.Engine.BufferPoolSize != file.Engine.BufferPoolSize {
		t.Errorf("the size is %v: %v", c.Engine.BufferPoolSize, err)
	}
}
