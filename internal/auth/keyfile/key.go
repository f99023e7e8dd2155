package keyfile

import (
	"bytes"
	"crypto"
	"crypto/cipher"
	"crypto/des"
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/youmark/pkcs8"
)

const (
	oidPBES2         = "1.2.840.113549.1.5.13"
	oidSHA1TripleDES = "1.2.840.113549.1.12.1.3"
	// maxIterations is Java's limit for the key derivation of PKCS12.
	maxIterations = 5_000_000
)

var (
	errKeyPassword = errors.New("the private key is encrypted, and ssl.key.password is not its password")
	errKeyDamaged  = errors.New("the private key is damaged, or is not RSA, Ed25519 or ECDSA on a NIST curve")
)

func errEncryption(scheme string) error {
	return fmt.Errorf("the encryption of the private key is not supported (%s): convert the key with "+
		"openssl pkcs8 -topk8 -v2 aes256", scheme)
}

// parseKey returns the private key of a PEM block.
func parseKey(block *pem.Block, password string) (crypto.PrivateKey, error) {
	scheme, _, traditional := strings.Cut(block.Headers["DEK-Info"], ",")
	switch {
	case !traditional && block.Type != "ENCRYPTED PRIVATE KEY":
		return parsePlainKey(block.Bytes, errKeyDamaged)
	case password == "":
		return nil, errors.New("the private key is encrypted, and ssl.key.password is not set")
	case !traditional:
		return decryptPKCS8(block.Bytes, password)
	}

	//lint:ignore SA1019 a local file is no padding oracle
	der, err := x509.DecryptPEMBlock(block, []byte(password))
	switch {
	case errors.Is(err, x509.IncorrectPasswordError):
		return nil, errKeyPassword
	case err != nil:
		return nil, errEncryption(scheme)
	}
	return parsePlainKey(der, errKeyPassword)
}

// parsePlainKey parses PKCS8, PKCS1 or SEC1, and returns otherwise if der is none of them.
func parsePlainKey(der []byte, otherwise error) (crypto.PrivateKey, error) {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	return nil, otherwise
}

// decryptPKCS8 parses an EncryptedPrivateKeyInfo (RFC 5958).
func decryptPKCS8(der []byte, password string) (crypto.PrivateKey, error) {
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, errKeyDamaged
	}
	switch oid := info.Scheme.Algorithm.String(); oid {
	case oidPBES2:
		return decryptPBES2(der, password)
	case oidSHA1TripleDES:
		return decryptTripleDES(info.Scheme.Parameters.FullBytes, info.Data, password)
	default:
		return nil, errEncryption("OID " + oid)
	}
}

func decryptPBES2(der []byte, password string) (key crypto.PrivateKey, err error) {
	// The library panics on an IV or a ciphertext of the wrong length.
	defer func() {
		if recover() != nil {
			key, err = nil, errKeyDamaged
		}
	}()
	key, err = pkcs8.ParsePKCS8PrivateKey(der, []byte(password))
	switch {
	case err == nil:
		return key, nil
	case strings.Contains(err.Error(), "incorrect password"): // it exports no errors
		return nil, errKeyPassword
	}
	return nil, errEncryption(err.Error())
}

// decryptTripleDES decrypts PBE-SHA1-3DES, which Kafka reads and package pkcs8 does not.
func decryptTripleDES(parameters, data []byte, password string) (crypto.PrivateKey, error) {
	var p struct {
		Salt       []byte
		Iterations int
	}
	_, err := asn1.Unmarshal(parameters, &p)
	if err != nil || p.Iterations < 1 || p.Iterations > maxIterations || len(data)%des.BlockSize != 0 {
		return nil, errKeyDamaged
	}

	const forKey, forIV = 1, 2
	block, err := des.NewTripleDESCipher(derive(forKey, password, p.Salt, p.Iterations, 3*des.BlockSize))
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, derive(forIV, password, p.Salt, p.Iterations, des.BlockSize)).CryptBlocks(plain, data)
	return parsePlainKey(plain, errKeyPassword) // which ignores the padding
}

// derive returns size bytes by the key derivation of RFC 7292, appendix B.2, with SHA-1.
func derive(purpose byte, password string, salt []byte, iterations, size int) []byte {
	const v = sha1.BlockSize
	fillBlocks := func(b []byte) []byte { return bytes.Repeat(b, v)[:(len(b)+v-1)/v*v] }
	var wide []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		wide = binary.BigEndian.AppendUint16(wide, unit)
	}
	input := slices.Concat(fillBlocks([]byte{purpose}), fillBlocks(salt), fillBlocks(wide))

	var out []byte
	for len(out) < size {
		sum := sha1.Sum(input)
		for range iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)

		// Each block of salt and password, as a number, grows by the repeated sum plus one.
		for block := range slices.Chunk(input[v:], v) {
			carry := 1
			for i := v - 1; i >= 0; i-- {
				carry += int(block[i]) + int(sum[i%len(sum)])
				block[i] = byte(carry)
				carry >>= 8
			}
		}
	}
	return out[:size]
}
