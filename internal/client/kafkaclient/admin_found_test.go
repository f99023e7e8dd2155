package kafkaclient

import "testing"

func TestLoopbackPortOfARemoteBroker(t *testing.T) {
	t.Parallel()
	for broker, accepted := range map[string]bool{"localhost:1": true, "[::1]:1": true, "broker-1:1": false} {
		if err := checkFound("http://127.0.0.1:2", []string{broker}); (err == nil) != accepted {
			t.Errorf("%s: %v", broker, err)
		}
	}
}
