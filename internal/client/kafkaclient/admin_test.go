package kafkaclient

import "testing"

// TestTheDefaultPortGoesWithTheDefaultBrokers: a command that is meant for another cluster must not
// change the one on this machine.
func TestTheDefaultPortGoesWithTheDefaultBrokers(t *testing.T) {
	base, err := (&Config{Brokers: []string{DefaultBrokers}}).adminBase()
	if err != nil || base.String() != DefaultAdminURL {
		t.Errorf("the default brokers have the port %v, %v", base, err)
	}
	if base, err := (&Config{Brokers: []string{"broker.test:9092"}}).adminBase(); err == nil {
		t.Errorf("other brokers have the port %v", base)
	}
}
