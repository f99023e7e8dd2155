package main

import (
	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"

	"clients/contract"
)

// secure sets how to connect, as sarama's examples do.
func secure(c *sarama.Config) {
	if config := contract.TLS(); config != nil {
		c.Net.TLS.Enable = true
		c.Net.TLS.Config = config
	}
	if contract.User != "" {
		c.Net.SASL.Enable = true
		c.Net.SASL.Mechanism = sarama.SASLTypeSCRAMSHA512
		c.Net.SASL.User = contract.User
		c.Net.SASL.Password = contract.Password
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
	}
	if contract.Token != "" {
		c.Net.SASL.Enable = true
		c.Net.SASL.Mechanism = sarama.SASLTypeOAuth
		c.Net.SASL.TokenProvider = tokens{}
	}
}

type tokens struct{}

// Token returns the one that there is.
func (tokens) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: contract.Token}, nil
}

// A scramClient is what sarama wants of xdg-go/scram.
type scramClient struct{ *scram.ClientConversation }

// Begin starts a conversation.
func (c *scramClient) Begin(user, password, actsFor string) error {
	client, err := scram.SHA512.NewClient(user, password, actsFor)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}
