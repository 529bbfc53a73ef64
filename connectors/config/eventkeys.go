package config

import (
	"fmt"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/text/textfile"
)

// EventKeys locates the keys that encrypt the personal data of an event store.
type EventKeys struct {
	Topic string
	// Masters encrypt the keys, the first one those that are new. None: there is no personal data.
	Masters []string
	Kafka   map[string]string // as of EventStore
}

// leastMaster is the minimum number of characters in a master key.
const leastMaster = 32

func masterKeys(v value) string {
	for _, one := range textfile.List(v.text) {
		if len(one) < leastMaster {
			return fmt.Sprintf("A master key must have at least %d characters, and should be random: openssl rand -base64 32 generates one",
				leastMaster)
		}
	}
	return ""
}

// personal requires a master key if the model has personal data.
func (e *evaluation) personal() {
	text := e.get("events.model").text
	if text == "" || e.get("events.personal.secret").text != "" || e.wrong("events.personal.secret") {
		return
	}
	if m, err := eventmodel.Parse([]byte(text)); err == nil && len(m.Personal()) > 0 {
		e.fail("events.personal.secret", "The model declares personal data, which is encrypted: set a master key, such as ${env:CRM_KEY}; "+
			"openssl rand -base64 32 generates one")
	}
}
