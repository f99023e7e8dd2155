package config

// TierCompactedSetting decides whether compacted topics are in the bucket. No topic can set it.
const TierCompactedSetting = "varve.tier.compacted"

// TopicDefaults returns what topics take from b: the effective default of each topic setting that has a broker setting
// behind it, by the topic setting's name, and TierCompactedSetting. Backups have these, so none may be a secret.
func (b *Broker) TopicDefaults() map[string]string {
	defaults := map[string]string{}
	defaults[TierCompactedSetting], _ = b.Value(TierCompactedSetting)
	for _, d := range TopicDefs() {
		if d.TopicOf != "" {
			defaults[d.Name] = b.TopicValue(nil, d.Name)
		}
	}
	return defaults
}
