package dev

import (
	"net"
	"slices"
	"strings"
	"testing"
)

func TestOnlyTheDefaultRegistryPortGivesWay(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	o := devOptions{data: t.TempDir(), brokers: 3, registry: taken.Addr().String()}
	if addrs, err := o.registryAddresses(); err == nil {
		t.Errorf("with --registry: %v", addrs)
	}

	o.registryFallback = true
	if addrs, err := o.registryAddresses(); len(addrs) != 3 || slices.Contains(addrs, o.registry) {
		t.Errorf("without it: %v, %v", addrs, err)
	}
	if o.settings("")["varve.registry.port.fallback.enable"] != "true" {
		t.Error("a lone broker would not start")
	}
	if text := o.welcome("kafka", "web", "URL"); !strings.Contains(text, "\nregistry: URL\n") {
		t.Errorf("no URL in %s", text)
	}
}
