package broker

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"

	"varve/audit"
	"varve/internal/broker/authconfig"
	"varve/internal/httpapi"
	"varve/internal/registry"
	"varve/internal/registry/formats"
	"varve/internal/registry/rest"
)

// wireRegistry builds the schema registry. Validation and the console need it also without its port.
func (b *broker) wireRegistry() {
	b.registry = registry.New(registry.Config{Log: b.schemaLog, Parse: formats.Parse, Memory: b.memory.Schemas,
		Image: b.publisher.Image, Logger: b.log, Registerer: b.reg})
}

// serveRegistry serves the registry's port until ctx ends.
func (b *broker) serveRegistry(ctx context.Context) error {
	p := b.registryPort
	return httpapi.ServePort(ctx, p.socket, p.listener.as.TLS, b.registryHandler(p.listener), b.log)
}

// httpAuth returns what the authentication of the registry and of the table catalog have in common.
func (b *broker) httpAuth() httpapi.AuthenticatorConfig {
	auth := httpapi.AuthenticatorConfig{Image: b.publisher.Image, Authorizer: authconfig.AuthorizerOf(b.cfg, b.access),
		Record: func(audit.Event) {}, FailedLoginDelay: b.cfg.FailedLoginDelay}
	if auditor := b.auditor(); auditor != nil {
		auth.Record = auditor.Record
	}
	return auth
}

// registryHandler returns the REST API, which authenticates as l does.
func (b *broker) registryHandler(l *Listener) http.Handler {
	auth := b.httpAuth()
	auth.SASL, auth.Owners = l.as.SASL, l.as.Owners
	auth.Hosts, auth.PlaintextLogin = slices.Clone(b.cfg.Registry.Hosts), b.cfg.Registry.PlaintextLogin
	for _, each := range b.listeners {
		advertised, _ := each.endpoint() // the broker has registered with it
		auth.Hosts = append(auth.Hosts, advertised.Host)
	}
	if own, err := url.Parse(b.registryURL(l.Cfg.Name)); err == nil {
		auth.Hosts = append(auth.Hosts, own.Hostname())
	}
	return rest.NewHandler(rest.Config{Service: b.registry, Auth: httpapi.NewAuthenticator(auth),
		ClusterID: base64.RawURLEncoding.EncodeToString(b.cluster[:]), Memory: b.memory.RegistryRequests,
		Registerer: b.reg})
}
