package dev

import (
	"net"
	"testing"

	"varve/internal/broker"
	"varve/internal/config"
)

// TestLoopbackAloneOpensNoConsole: a proxy that adds no header may be in front of a loopback port.
func TestLoopbackAloneOpensNoConsole(t *testing.T) {
	t.Parallel()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()

	const name = "varve.console.local.enable"
	for _, set := range []map[string]string{nil, {name: devOptions{}.settings("")[name]}} {
		cfg, err := config.NewBroker(set)
		if err != nil {
			t.Fatal(err)
		}
		gate := broker.GateOf(cfg, &broker.Listener{Cfg: cfg.InterBroker, Socket: socket}, "localhost", true)
		if isDev := set != nil; gate.Loopback != isDev {
			t.Errorf("with %v the gate is %+v", set, gate)
		}
	}
}
