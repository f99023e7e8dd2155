package scenario

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/test/testoauth"
)

const jwksURLSetting = "sasl.oauthbearer.jwks.endpoint.url"

// loginRig is a broker that takes passwords and the tokens of a provider.
type loginRig struct {
	*apiRig
	provider *testoauth.Provider
}

func TestClientLogins(t *testing.T) {
	t.Parallel()
	p := testoauth.Start(t)
	set := p.Settings()
	set[jwksURLSetting] = strings.Replace(set[jwksURLSetting], "://", "://me:"+testoauth.Secret+"@", 1)
	r := loginRig{startAPIRig(t, set), p}
	r.fill("wages", 1, threeRecords()...)

	t.Run("files", r.files)
	t.Run("tokens", r.tokens)
	t.Run("profile", r.profile)
	t.Run("wrong password", r.wrongPassword)
	t.Run("DescribeConfigs", func(t *testing.T) {
		configs, err := r.admin.DescribeBrokerConfigs(t.Context(), 1)
		check(t, err)
		text, err := json.Marshal(configs)
		check(t, err)
		mustHideURLPassword(t, string(text))
	})
}

func mustHideURLPassword(t *testing.T, text string) {
	t.Helper()
	if strings.Contains(text, testoauth.Secret) || !strings.Contains(text, "me:[hidden]@") {
		t.Error(text)
	}
}

func (r loginRig) files(t *testing.T) {
	ca, err := os.ReadFile(r.users.Authority())
	check(t, err)
	const common = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url="
	p, oneLine := r.provider, "\nssl.truststore.certificates="+strings.ReplaceAll(string(ca), "\n", " ")
	for _, path := range []string{
		r.users.File("admin", "kcat.conf"),
		writeText(t, "file.properties", common+"file:"+writeText(t, "token", p.Token("admin", "varve"))+oneLine),
		writeText(t, "client.properties", common+p.URL+"/token"+oneLine+"\nsasl.jaas.config=x required clientId=admin "+
			"clientSecret="+testoauth.Secret+" scope=kafka ssl.truststore.location='"+p.CA+"';"),
		writeText(t, "kcat.conf", common+p.URL+"/token\nsasl.oauthbearer.client.id=admin\nsasl.oauthbearer.scope=kafka"+
			"\nsasl.oauthbearer.client.secret="+testoauth.Secret+"\nhttps.ca.location="+filepath.Dir(p.CA)+
			"\nssl.ca.location="+r.users.Authority()),
	} {
		mustSay(t, "wages", words("topic list --brokers", r.addr, "--command-config", path)...)
	}
	if n := p.Issued.Load(); n != 2 {
		t.Errorf("two commands have fetched %d tokens", n)
	}
}

func (r loginRig) tokens(t *testing.T) {
	as := func(user, audience, command string) []string {
		return words(command, "--brokers", r.addr, "-X", "admin.url="+r.url, "-X", "tls.ca="+r.users.Authority(),
			"-X", "oauth.token="+r.provider.Token(user, audience))
	}
	mustSay(t, "wages", as("admin", "varve", "topic list")...)
	mustRefuse(t, "invalid token", as("admin", "other", "topic list")...)

	mustSay(t, "no deleted topic", as("admin", "varve", "topic deleted")...)
	mustRefuse(t, "User:alice lacks", as("alice", "varve", "tier explain wages")...)
	mustRefuse(t, "The token is invalid", as("admin", "other", "topic deleted")...)
}

func (r loginRig) profile(t *testing.T) {
	setenv(t, connect.ProfilesFileEnv, filepath.Join(t.TempDir(), "profiles.yaml"))
	mustSay(t, "created", words("profile create sso -s oauth.client.id=admin -s oauth.scope=kafka")...)
	mustSay(t, "changed", "profile", "set", "brokers="+r.addr, "tls.ca="+r.users.Authority(), "oauth.ca="+r.provider.CA,
		"oauth.token.url="+r.provider.URL+"/token", "oauth.client.secret="+testoauth.Secret)
	mustSay(t, "wages", "topic", "list")
	mustSay(t, "oauth.client.secret [hidden]", "profile", "print")
	mustRefuse(t, `profile "sso" is in use`, words("topic list -X tls.ca=")...)
	mustRefuse(t, "-X oauth.ca=FILE", words("topic list -X oauth.ca=")...)
	_, err := runVarve(t, words("topic list -X oauth.client.secret=guessed")...)
	if text := fmt.Sprint(err); !strings.Contains(text, "invalid_client") || strings.Contains(text, "guessed") {
		t.Error(err)
	}

	mustSay(t, "changed", "profile", "set", "oauth.token.url="+r.provider.URL+"/moved")
	mustRefuse(t, "status 307", "topic", "list")
}

// wrongPassword is the first thing said, even if another address fails for another reason.
func (r loginRig) wrongPassword(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	args := words("topic list -X user=admin -X pass=guessed -X", "tls.ca="+r.users.Authority(),
		"--brokers", r.addr+","+other.Listener.Addr().String())
	if _, err := runVarve(t, args...); !strings.HasPrefix(fmt.Sprint(err), "wrong user name or password") {
		t.Error(err)
	}
	mustRefuse(t, "PLAIN is not enabled", append(args, "-X", "sasl.mechanism=PLAIN")...)
}

func TestOAuthSettingsAreCheckedAndHidden(t *testing.T) {
	t.Parallel()
	file := func(url string) string {
		return writeText(t, "server.properties", "listeners=SASL_PLAINTEXT://127.0.0.1:0\n"+
			"sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.expected.issuer=i\n"+
			"sasl.oauthbearer.expected.audience=a\n"+jwksURLSetting+"="+url)
	}
	const anyHost = "\nsasl.jaas.config=x required ssl.endpoint.identification.algorithm='';"
	mustRefuse(t, "no key that verifies", "config", "check", file("file:"+writeText(t, "keys", `{"keys":[]}`)))
	mustRefuse(t, "use https://HOST/PATH", "config", "check", file("id.invalid/keys"))
	mustRefuse(t, "any public certificate", "config", "check", file("https://id.invalid"+anyHost))

	secret := file("https://me:" + testoauth.Secret + "@id.invalid")
	mustHideURLPassword(t, mustSay(t, jwksURLSetting, "config", "print", "--config", secret))
	diff, _ := runVarve(t, "config", "diff", secret, file(""))
	mustHideURLPassword(t, diff)
}

func TestProfileFileAsEdited(t *testing.T) {
	t.Parallel()
	const text = "profiles:\r\n  prod: {user: m\xfcller}\r\n---\r\n"
	setenv(t, connect.ProfilesFileEnv, writeText(t, "profiles.yaml", text))
	mustSay(t, "müller", "profile", "list")
	setenv(t, connect.ProfilesFileEnv, writeText(t, "profiles.yaml", text+"current: prod"))
	mustRefuse(t, "several YAML documents", "profile", "list")
}
