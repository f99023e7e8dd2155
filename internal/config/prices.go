package config

import "varve/internal/bucket/cost"

func pricesDef() Def {
	const name = "varve.tier.prices"
	return Def{Name: name, Type: List, Broker: true, Dynamic: true,
		Doc: "Prices for `varve tier cost` and the console that differ from those of S3 in us-east-1, like " +
			"STANDARD.storage=0.021,STANDARD.put=0.0045.",
		Check: func(value string) error {
			if _, err := cost.DefaultPrices().With(value); err != nil {
				return &InvalidValueError{name, value, err.Error()}
			}
			return nil
		}}
}
