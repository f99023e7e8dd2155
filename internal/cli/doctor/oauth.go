package doctor

import (
	"context"
	"fmt"
	"strings"

	"varve/internal/broker/authconfig"
	"varve/internal/config"
)

// checkOAuth fetches the keys of a listener's OAuth provider, as the broker would.
func checkOAuth(ctx context.Context, l *config.Listener) []Diagnosis {
	oauth, err := authconfig.OAuthOf(l, nil)
	if oauth == nil || err != nil {
		return nil // checkSettings reports the error
	}

	f := Diagnosis{Subject: "OAuth keys of " + l.Name, Status: DiagnosisOK}
	switch usable, dropped, err := oauth.CheckKeys(ctx); {
	case err != nil:
		f.Status, f.Found = DiagnosisError, err.Error()
		f.Why = "a broker that starts now accepts no token"
		f.Do = "check that the URL is the provider's jwks_uri, and that this machine reaches it"
	case len(dropped) > 0:
		f.Status, f.Found = DiagnosisWarning, "unusable: "+strings.Join(dropped, "; ")
		f.Why = "tokens that are signed with these keys are refused"
		f.Do = "have the provider sign with an RSA, EC or Ed25519 key"
	default:
		f.Found = fmt.Sprintf("keys that verify signatures: %d", usable)
		return []Diagnosis{f}
	}
	f.See = "docs/security.md#oauth"
	return []Diagnosis{f}
}
