package drill

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/phxsql/phxsql/internal/lab/powerloss"
)

// These constants name the parts of a node's disk into which faults can be injected separately.
// Each part is a subdirectory of the data directory. An empty name means the whole disk.
const (
	LogPart  = "log"
	DataPart = "mysqld"
)

// mountDisks puts each node's data on its own simulated disk if Options.Disks is set.
func (c *Cluster) mountDisks() error {
	if !c.opt.Disks {
		return nil
	}
	for _, n := range c.Nodes {
		// Simulate a journaling file system only for MySQL's files, because MySQL relies on one.
		// The agent's files must survive a power cut without journaling.
		d, err := powerloss.Mount(powerloss.Options{Dir: n.DataDir, Store: n.DataDir + ".store", Journal: []string{DataPart}})
		if err != nil {
			return err
		}
		n.disk = d
		if !c.opt.KeyDisks {
			continue
		}
		if n.keyDisk, err = powerloss.Mount(powerloss.Options{Dir: n.KeyDir, Store: n.KeyDir + ".store"}); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) disks() []*powerloss.Disk {
	return slices.DeleteFunc([]*powerloss.Disk{n.disk, n.keyDisk}, func(d *powerloss.Disk) bool { return d == nil })
}

func (n *Node) healDisk() {
	for _, d := range n.disks() {
		d.Repair()
	}
}

func (c *Cluster) closeDisks() error {
	var errs []error
	for _, n := range c.Nodes {
		if n.disk == nil {
			continue
		}
		// Save mysqld's error log, because the simulated disk is discarded with all its files.
		if text, err := os.ReadFile(filepath.Join(n.DataDir, DataPart, "error.log")); err == nil {
			errs = append(errs, os.WriteFile(n.DataDir+".mysqld.log", text, 0o600))
		}
		for _, d := range n.disks() {
			errs = append(errs, d.Close())
		}
		n.disk, n.keyDisk = nil, nil
	}
	return errors.Join(errs...)
}

// Disk returns the simulated disk of the node's data, or nil without Options.Disks.
func (n *Node) Disk() *powerloss.Disk { return n.disk }

// KeyDisk returns the simulated disk of the node's keys, or nil without Options.KeyDisks.
func (n *Node) KeyDisk() *powerloss.Disk { return n.keyDisk }

// LosePower cuts the power of the nodes simultaneously, which kills their processes. If chance is
// nil, all unsynced data is lost. Otherwise, chance selects a random part of the unsynced data to
// survive. LosePower requires Options.Disks.
func (c *Cluster) LosePower(nodes []*Node, chance *rand.Rand) error {
	var errs []error
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool {
		if n.disk == nil { // a node created by Cluster.Add uses the real disk, so it loses no data
			errs = append(errs, n.KillAll())
		}
		return n.disk == nil
	})
	for _, n := range nodes {
		for _, d := range n.disks() {
			d.Freeze()
		}
	}
	for _, n := range nodes {
		if n.Running() {
			errs = append(errs, n.killProcesses())
		}
	}
	for _, n := range nodes {
		// Cut the disk's power now. If a killed process is blocked on disk I/O, it cannot exit
		// until the power is cut.
		for _, d := range n.disks() {
			if err := d.Cut(chance); err != nil {
				return errors.Join(append(errs, err)...)
			}
		}
		if n.agent != nil {
			<-n.agent.Exited()
		}
	}
	return errors.Join(errs...)
}
