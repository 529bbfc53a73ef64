package outbox

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
)

// envelope returns the payload of a value that is an envelope of the router. id is that of the message. The first of these decides:
//
//   - format.outbox.envelope;
//   - the name of the schema: the router calls an expanded payload "payload", and an envelope like the table's rows, "….Value";
//   - a member id: in an envelope it is that of the message;
//   - the member payload: the router writes it first, and as text unless it expands it.
//
// A value that starts with a payload that is not JSON text may be either, which raises a notice.
func (d *Decoder) envelope(rec *connectors.Record, value content, id string) (payload string, ok bool) {
	payload = js.MemberText(value.text, "payload")
	name := value.name[strings.LastIndexByte(value.name, '.')+1:]
	switch {
	case payload == "" || d.envelopes == "false":
		return "", false
	case d.envelopes == "true" || name == "Value":
		return payload, true
	case name == "payload":
		return "", false
	}

	if own := js.MemberText(value.text, "id"); own != "" {
		return payload, d.unquote(own) == id && (payload[0] == '"' || payload == "null")
	}

	first, members := "", 0
	for name := range js.Members(value.text) {
		members++
		if members > 1 {
			break
		}
		first = name
	}

	switch {
	case payload == "null", strings.HasPrefix(payload, `"{`), strings.HasPrefix(payload, `"[`):
		return payload, true
	case first != "payload":
		return "", false
	case members > 1:
		d.guessed(rec.Topic, payload[0] == '"')
	}
	return payload, payload[0] == '"'
}

const kindUnclear = "outbox-envelope-unclear"

// guessed raises a notice, once for each topic, that it is not known whether its values are envelopes.
func (d *Decoder) guessed(topic string, envelopes bool) {
	if d.unclear[topic] {
		return
	}
	topic = strings.Clone(topic)
	d.unclear[topic] = true
	as := "Each value is read as a whole payload"
	if envelopes {
		as = "They are read as envelopes"
	}

	put := notice.Command("sluice", "connector", "put", d.Setting("name", "NAME"), "--patch", config.OutboxEnvelope+"=true")
	if d.Setting(config.OutboxTopics, "") == "" { // an event store has no settings for single topics
		put = d.Options.SetCommand(topic, config.OutboxEnvelope, "true")
	}

	notice.Or(d.Options.Notices).Raise(notice.Notice{
		Kind:     kindUnclear,
		Table:    topic,
		Standing: true,
		Text: "The topic's values start with a field named payload, so they may be envelopes of the router or the application's own " +
			"JSON. " + as + ".",
		Repair: notice.Advise(put+" # if they are envelopes, and false if not",
			"They are envelopes if table.fields.additional.placement of the router has an entry with envelope.",
			"If they were read incorrectly, also run sluice table rebuild for the tables of the topic."),
	})
}
