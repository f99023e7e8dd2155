package config

import (
	"net/url"
	"strconv"
	"strings"
)

// Registry has the settings of the schema registry's port.
type Registry struct {
	Listen         string   // varve.registry.listen; empty: no port
	Fallback       bool     // varve.registry.port.fallback.enable
	Listener       string   // varve.registry.listener, in upper case; empty: the broker chooses
	AdvertisedURL  string   // varve.registry.advertised.url
	Hosts          []string // varve.registry.hosts
	PlaintextLogin bool     // varve.registry.plaintext.login.enable
}

// registryOf reads the registry's settings. text returns the value of a setting.
func registryOf(text func(name string) string) Registry {
	return Registry{
		Listen:         text("varve.registry.listen"),
		Fallback:       text("varve.registry.port.fallback.enable") == "true",
		Listener:       strings.ToUpper(text("varve.registry.listener")),
		AdvertisedURL:  strings.TrimRight(text("varve.registry.advertised.url"), "/"),
		Hosts:          splitList(text("varve.registry.hosts")),
		PlaintextLogin: text("varve.registry.plaintext.login.enable") == "true",
	}
}

func registryTable() []Def {
	listen := brokerText("varve.registry.listen", "",
		"Address of the schema registry's REST API, such as 0.0.0.0:8081. Empty: this broker does not serve it.")
	listen.Check = func(value string) error {
		port := (&url.URL{Host: value}).Port()
		if _, err := strconv.ParseUint(port, 10, 16); value != "" && err != nil {
			return &InvalidValueError{listen.Name, value, "Value must be an address such as 127.0.0.1:8081"}
		}
		return nil
	}

	advertised := brokerText("varve.registry.advertised.url", "",
		"URL of the schema registry that Varve's commands are told. Empty: varve.registry.listen, with the broker's "+
			"advertised host in place of 0.0.0.0.")
	advertised.Check = func(value string) error {
		u, err := url.Parse(value)
		if value != "" && (err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https") {
			return &InvalidValueError{advertised.Name, u.Redacted(),
				"Value must be a URL without a user, such as https://schemas.example.com:8081"}
		}
		return nil
	}

	return []Def{listen, advertised,
		brokerFlag("varve.registry.port.fallback.enable", "false", false,
			"Whether the schema registry takes any free port if that of varve.registry.listen is in use. varve dev "+
				"sets it."),
		brokerText("varve.registry.listener", "",
			"Listener whose TLS and authentication the schema registry has. Empty: the broker prefers one that "+
				"authenticates, then one that encrypts, then one that is not for brokers."),
		brokerText("varve.registry.hosts", "",
			"Public DNS names by which clients may reach a schema registry without authentication, comma-separated. "+
				"IP addresses, private names and advertised hosts always work."),
		brokerFlag("varve.registry.plaintext.login.enable", "false", false,
			"Whether the schema registry takes passwords and tokens without TLS from other machines and from proxies."),
	}
}
