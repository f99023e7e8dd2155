package doctor

import (
	"cmp"
	"crypto/x509"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"varve/internal/auth/keyfile"
	"varve/internal/base/textfmt"
	"varve/internal/base/textinput"
	"varve/internal/broker"
	"varve/internal/config"
)

// renewalOf returns the command that writes a new certificate for a listener: for the hosts of the
// old one, and the host that clients are told. It returns an empty string unless varve certs would
// keep the authority and the owner's name, on which other brokers and ACLs rely.
func renewalOf(l *config.Listener) string {
	path := l.Value("ssl.keystore.location")
	dir := filepath.Dir(path)
	name, isPEM := strings.CutSuffix(filepath.Base(path), ".pem")
	if !isPEM {
		return ""
	}
	authority, err := FirstCertificate(filepath.Join(dir, "ca.pem"))
	if _, noKey := os.Stat(filepath.Join(dir, "ca.key")); err != nil || noKey != nil {
		return ""
	}

	var hosts []string
	switch old, err := FirstCertificate(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil || old.Subject.CommonName != name || old.CheckSignatureFrom(authority) != nil:
		return ""
	default:
		hosts = old.DNSNames
		for _, ip := range old.IPAddresses {
			hosts = append(hosts, ip.String())
		}
	}
	if reported, _, err := broker.Advertised(l, &net.TCPAddr{}); err == nil && !slices.Contains(hosts, reported) {
		hosts = append(hosts, reported)
	}
	return commandOf("varve certs --name "+textfmt.ShellWord(name), append([]string{dir}, hosts...))
}

// FirstCertificate returns the first certificate of a PEM file.
func FirstCertificate(path string) (*x509.Certificate, error) {
	data, err := textinput.ReadBytes(path)
	if err != nil {
		return nil, err
	}
	all, err := keyfile.Certificates(path, data, "")
	if len(all) == 0 {
		return nil, cmp.Or(err, errors.New("the file has no certificate"))
	}
	return all[0], nil
}
