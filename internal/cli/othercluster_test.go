package cli_test

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"varve/internal/client/kafkaclient"
)

// TestPasswordGoesOnlyToBrokers: a page of another cluster is asked for without the login.
func TestPasswordGoesOnlyToBrokers(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		_, _ = io.WriteString(w, password)
	}))
	defer web.Close()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})
	ca := writeText(t, "ca.pem", string(certificate))

	// Get dials none of the brokers.
	for _, test := range []struct{ seed, other, want string }{
		{"127.0.0.1:9092", "", "word"},
		{"prod.invalid:9092", "127.0.0.1", "word"},
		{"prod.invalid:9092", "prod-2.invalid", ""},
	} {
		source := kafkaclient.Source{Brokers: test.seed, X: []string{"tls.ca=" + ca, "user=alice", "pass=word"},
			Env: func(string) (string, bool) { return "", false }}
		client, err := source.Read()
		check(t, err)
		answer, err := client.Get(t.Context(), web.URL, []string{test.other})
		check(t, err)
		got, _ := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		if string(got) != test.want {
			t.Errorf("%+v: the page gets %q", test, got)
		}
	}
}

// The metrics of varve dev --secure need a login by http on loopback.
func TestPasswordGoesToALocalBrokerThatAsks(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, given := r.BasicAuth()
		if !given && r.URL.Path == "/closed" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = io.WriteString(w, password)
	}))
	defer web.Close()

	own := web.Listener.Addr().String()
	for _, test := range []struct{ seed, path, want string }{
		{own, "/closed", "word"}, {own, "/open", ""}, {"prod.invalid:9092", "/closed", ""}, // no seed is dialed
	} {
		source := kafkaclient.Source{Brokers: test.seed, X: []string{"user=alice", "pass=word"},
			Env: func(string) (string, bool) { return "", false }}
		client, err := source.Read()
		check(t, err)
		response, err := client.Get(t.Context(), web.URL+test.path, nil)
		check(t, err)
		got, _ := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if string(got) != test.want {
			t.Errorf("%+v: the page gets %q", test, got)
		}
	}
}
