// Package keyfile reads private keys, certificates and truststores, as PEM, PKCS12 or JKS. The content
// tells the format, whatever a file is called. Errors name the cause, and quote no secret.
package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"varve/internal/base/textinput"
)

var (
	comment = regexp.MustCompile(`(?m)^[ \t]*(#|;|//.*-----BEGIN ).*$`) // base64 may begin with //
	begin   = regexp.MustCompile(`-----BEGIN ([A-Z0-9 #.]+)-----`)
	// header matches those of a key in OpenSSL's traditional encryption. The length of the IV tells
	// where the last one ends if line breaks are lost.
	header = regexp.MustCompile(`^\s*(Proc-Type|DEK-Info):\s*` +
		`(4,ENCRYPTED|DES[\w-]*,[[:xdigit:]]{16}|[\w-]+,[[:xdigit:]]{16,32})`)
	// otherHeader matches what some tools add, such as friendlyName.
	otherHeader = regexp.MustCompile(`(?m)^[\w -]+:.*\n`)
	// escapes are line breaks as JSON and environment files have them.
	escapes = strings.NewReplacer(`\n`, "\n", `\r`, "", "\\\n", "\n")
)

// Blocks returns the PEM blocks of a text, and none if it has none. As in Kafka (KIP-651), line
// breaks and indentation do not matter. Comments and text between blocks are skipped. A damaged
// block is an error that names its line.
func Blocks(text string) ([]*pem.Block, error) {
	text = comment.ReplaceAllString(text, "")
	var blocks []*pem.Block
	starts := begin.FindAllStringSubmatchIndex(text, -1)
	for i, at := range starts {
		end := len(text)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		kind := text[at[2]:at[3]]
		block, err := parseBlock(kind, text[at[1]:end])
		if err != nil {
			return nil, fmt.Errorf("line %d: the %s %w: copy it again", 1+strings.Count(text[:at[0]], "\n"), kind, err)
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}

// parseBlock parses the text that follows a BEGIN line.
func parseBlock(kind, text string) (*pem.Block, error) {
	body, _, closed := strings.Cut(text, "-----END "+kind+"-----")
	if !closed {
		return nil, errors.New("has no END line")
	}
	body = escapes.Replace(body)

	block := &pem.Block{Type: kind, Headers: map[string]string{}}
	for h := header.FindStringSubmatch(body); h != nil; h = header.FindStringSubmatch(body) {
		block.Headers[h[1]] = h[2]
		body = body[len(h[0]):]
	}
	body = otherHeader.ReplaceAllString(body, "")

	var err error
	if block.Bytes, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), "")); err != nil {
		return nil, errors.New("is not valid base64")
	}
	return block, nil
}

// isBinary returns true for a SEQUENCE in DER or BER: a long one, or one that begins with a version.
func isBinary(data []byte) bool {
	return len(data) > 2 && data[0] == 0x30 && (data[1] >= 0x80 && data[1] <= 0x84 || data[2] == 0x02)
}

// textBlocks returns the blocks of a file that is no DER. It fails if there are none.
func textBlocks(name string, data []byte) ([]*pem.Block, error) {
	if isJKS(data) {
		return nil, errors.New("it is JKS, and not PEM: name it in ssl.keystore.location")
	}
	if bytes.HasPrefix(data, []byte{0xce, 0xce, 0xce, 0xce}) {
		return nil, fmt.Errorf("JCEKS is not read: convert it with keytool -importkeystore -srckeystore %s "+
			"-destkeystore %s.p12 -deststoretype pkcs12", name, name)
	}
	text, err := textinput.Decode(name, data)
	if inFile, ok := errors.AsType[*textinput.Error](err); ok {
		err = inFile.Err // the caller names the file
	}
	if err != nil {
		return nil, fmt.Errorf("neither PEM, PKCS12 nor JKS: %w", err)
	}

	blocks, err := Blocks(text)
	switch {
	case err != nil || len(blocks) > 0:
		return blocks, err
	case strings.HasPrefix(strings.TrimSpace(text), "LS0tLS1CRUdJ"):
		return nil, errors.New("it is PEM in base64, as in a Kubernetes Secret: decode it with base64 -d")
	}
	return nil, errors.New("there is no certificate: it is not PKCS12 or JKS, and has no -----BEGIN line of PEM")
}
