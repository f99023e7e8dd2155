package rdsauth

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRegionOfAHost(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"logs.c9akciq32.eu-central-1.rds.amazonaws.com":          "eu-central-1",
		"logs.cluster-c9akciq32.us-gov-west-1.rds.amazonaws.com": "us-gov-west-1",
		"logs.c9akciq32.rds.cn-north-1.amazonaws.com.cn":         "cn-north-1",
		"logs.global-g9akciq32.global.rds.amazonaws.com":         "",
		"db.eu-west-1.example.com":                               "",
	} {
		if got := regionOf(host); got != want {
			t.Errorf("%s: %q, want %q", host, got, want)
		}
	}
}

// useProfile has the SDK find only this configuration, and never ask the metadata service.
func useProfile(t *testing.T, text string) {
	t.Helper()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}

	path := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(path, []byte("[default]\n"+text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CONFIG_FILE", path)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
}

const keys = "aws_access_key_id = AKID\naws_secret_access_key = hush\n"

func TestWhichRegionSigns(t *testing.T) {
	useProfile(t, keys+"region = ap-south-1\n")
	const host = "logs.c9.eu-central-1.rds.amazonaws.com"
	for want, login := range map[string]Login{
		"us-east-2":    {Host: host, Region: "us-east-2"},
		"eu-central-1": {Host: host},
		"ap-south-1":   {Host: "db.example.com"},
	} {
		token, err := NewSigner(login).Token(t.Context())
		if err != nil || !strings.Contains(token, "%2F"+want+"%2Frds-db") {
			t.Errorf("%+v: %s, %v", login, token, err)
		}
	}
}

func TestErrorsHaveARemedyAndNoSecret(t *testing.T) {
	for want, profile := range map[string]string{
		"write the region":  keys,
		"run it to see why": "region = ap-south-1\ncredential_process = echo hush\n",
	} {
		useProfile(t, profile)
		_, err := NewSigner(Login{Host: "db.example.com", Port: 5432}).Token(t.Context())
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
