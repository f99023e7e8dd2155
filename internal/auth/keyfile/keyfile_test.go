package keyfile

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"
)

// read returns files of testdata, one after the other.
func read(t testing.TB, names ...string) (text string) {
	t.Helper()
	for _, name := range names {
		data, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		text += string(data)
	}
	return text
}

func TestKeysInEveryForm(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"plain.key", "3des.key", "pbes2.key", "traditional.key"} {
		clean := read(t, key, "broker.pem", "ca.pem")
		forms := map[string]string{
			"authority first": read(t, "ca.pem", "broker.pem", key),
			"BOM":             "\ufeff" + clean,
			"UTF-16":          "\xff\xfe" + strings.Join(strings.Split(clean, ""), "\x00") + "\x00",
			"comments":        "Bag Attributes\n" + clean + strings.ReplaceAll("\n"+clean, "\n", "\n# "),
		}
		for _, end := range []string{"\n", "", " ", "\r\n", "\r", `\n`, " \\\n", " \n\t"} {
			forms[fmt.Sprintf("line end %q", end)] = strings.ReplaceAll(clean, "\n", end)
		}
		for form, text := range forms {
			got, err := KeyPair("f", []byte(text), "", "secret")
			if err != nil || got.Leaf.Subject.CommonName != "broker" || len(got.Certificate) != 2 ||
				string(got.Certificate[0]) != string(got.Leaf.Raw) {
				t.Errorf("%s, %s: %v", key, form, err)
			}
		}
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	t.Parallel()
	whole := read(t, "plain.key", "broker.pem", "ca.pem")
	der, _ := pem.Decode([]byte(read(t, "ca.pem")))
	for i, c := range []struct{ text, password, want string }{
		{read(t, "3des.key"), "wrong", "not its password"},
		{read(t, "pbes2.key"), "wrong", "not its password"},
		{read(t, "traditional.key"), "wrong", "not its password"},
		{read(t, "chain.p12"), "wrong", "ssl.keystore.password is not"},
		{read(t, "pbes2.key"), "", "is not set"},
		{read(t, "2des.key"), "secret", "openssl pkcs8 -topk8"},
		{read(t, "plain.key", "ca.pem"), "", "does not belong"},
		{read(t, "plain.key"), "", "no certificate"},
		{whole[:len(whole)-40], "", "has no END line"},
		{"\n" + strings.Replace(whole, "\nM", "\n?", 1), "", "line 2: the PRIVATE KEY is not valid base64"},
		{base64.StdEncoding.EncodeToString([]byte(whole)), "", "base64 -d"},
		{string(der.Bytes), "", "certificate in DER"},
	} {
		_, err := KeyPair("f", []byte(c.text), c.password, c.password)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("case %d: %v, want %q", i, err, c.want)
		}
	}
}

// TestKeystoreAsTruststore: an authority is not trusted for being in the chain of the key.
func TestKeystoreAsTruststore(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"leaf-trusts-ca.p12":       "[ca broker] <nil>",
		"chain-trusts-ca.p12":      "[ca broker] <nil>",
		"chain-trusts-clients.p12": "[clients broker] <nil>",
		"chain.p12":                "[] " + errNotMarked.Error(),
	} {
		all, err := Certificates(file, []byte(read(t, file)), "secret")
		var names []string
		for _, c := range all {
			names = append(names, c.Subject.CommonName)
		}
		if got := fmt.Sprint(names, err); got != want {
			t.Errorf("%s: %s, want %s", file, got, want)
		}
		if _, err := KeyPair(file, []byte(read(t, file)), "secret", ""); err != nil {
			t.Errorf("%s as a keystore: %v", file, err)
		}
	}
}

// FuzzBlocks: blocks that were read are read the same from standard PEM, and no key panics.
func FuzzBlocks(f *testing.F) {
	f.Add(read(f, "traditional.key", "broker.pem"))
	f.Add(read(f, "3des.key"))
	f.Fuzz(func(t *testing.T, text string) {
		blocks, _ := Blocks(text)
		for _, block := range blocks {
			_, _ = parseKey(block, "secret")
			again, err := Blocks(string(pem.EncodeToMemory(block)))
			if err != nil || len(again) != 1 || string(again[0].Bytes) != string(block.Bytes) {
				t.Fatalf("%v became %v, %v", block, again, err)
			}
		}
	})
}

func TestSlashesInBase64AreNoComment(t *testing.T) {
	t.Parallel()
	blocks, err := Blocks("// -----BEGIN OLD-----\n-----BEGIN A-----\n////\n-----END A-----\n")
	if err != nil || len(blocks) != 1 || string(blocks[0].Bytes) != "\xff\xff\xff" {
		t.Errorf("%v, %v", blocks, err)
	}
}
