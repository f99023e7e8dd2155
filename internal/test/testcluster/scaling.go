package testcluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// AutoIDs leaves node.id out of the configuration. The methods of Cluster then take a broker's
// position in Brokers, from 1, for its id: see NodeID.
func AutoIDs() ClusterOption { return func(c *clusterConfig) { c.autoIDs = true } }

// OneSeed has Bootstrap name only the first broker, so that the others may go for good.
func OneSeed() ClusterOption { return func(c *clusterConfig) { c.oneSeed = true } }

// NodeID returns the node.id of Broker(i).
func (c *Cluster) NodeID(t testing.TB, i int) (id int32) {
	t.Helper()
	if !c.cfg.autoIDs {
		return int32(i)
	}
	text, err := os.ReadFile(filepath.Join(c.LogDir(i), "meta.properties"))
	if err == nil {
		_, value, _ := strings.Cut(string(text), "node.id=")
		_, err = fmt.Sscan(value, &id)
	}
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// Remove stops Broker(i) for good, and moves the later ones up. It needs AutoIDs, and neither
// Proxies nor Disks.
func (c *Cluster) Remove(t testing.TB, i int) {
	t.Helper()
	c.Broker(i).Stop(t)
	c.brokers = slices.Delete(c.brokers, i-1, i)
}
