package config

import (
	"fmt"
	"slices"
	"strings"
)

func (e *evaluation) get(key string) value {
	v, ok := e.values[key]
	if !ok {
		return value{null: true}
	}
	return v
}

// defs evaluates keys in order. It removes prefix from the names in messages, as Kafka Connect does for converters.
func (e *evaluation) defs(set defs, prefix string) {
	if prefix == "" {
		for _, g := range set.groups() {
			if !slices.Contains(e.report.Groups, g) && slices.Contains([]string{groupCommon, groupTransforms, groupPredicates, groupErrors}, g) {
				e.report.Groups = append(e.report.Groups, g)
			}
		}
	}

	e.report.Entries = slices.Grow(e.report.Entries, len(set))
	for i := range set {
		d := set[i]
		entry := e.one(&d, strings.TrimPrefix(d.Name, prefix))
		if len(entry.Errors) > 0 && e.ignoreIfInvalid(&d) {
			entry.Errors = nil
		}

		if prefix == "" {
			e.report.ErrorCount += len(entry.Errors)
		} else if len(entry.Errors) > 0 {
			e.report.ErrorCount++
		}

		e.report.Entries = append(e.report.Entries, entry)
		e.known = append(e.known, d.Name)
	}
}

// one evaluates a key. If the value has a reference to a secret, messages and values show the reference.
func (e *evaluation) one(d *Definition, shownName string) Entry {
	entry := Entry{Definition: *d, Recommended: d.recommend}
	raw, given := e.props[d.Name]
	var v value
	ref := given && raw != nil && HasReference(*raw)
	show := func(v value) string {
		switch {
		case v.null:
			return "null"
		case d.Type == Password:
			return hidden
		case ref:
			return *raw
		case d.Type == List:
			return "[" + strings.Join(v.list, ", ") + "]"
		default:
			return v.text
		}
	}

	judge := func(v value) {
		if d.check == nil {
			return
		}
		if reason := d.check(v); reason != "" {
			entry.Errors = append(entry.Errors, invalid(show(v), shownName, e.discreet(d, ref, reason)))
		}
	}

	switch {
	case ref && !e.defaults.mayRefer(d.Name) && !e.isTranslated(d.Name):
		entry.Errors = append(entry.Errors, invalid(*raw, shownName,
			"this property is not treated as a secret and is shown in many places, so it cannot refer to one; enter the value directly"))
		v = value{null: true}
		entry.Value = raw
	case given && raw != nil:
		if why := e.bad[d.Name]; why != "" {
			entry.Errors = append(entry.Errors, invalid(*raw, shownName, why))
			v = value{null: true}
			entry.Value = raw
			break
		}

		var problem string
		v, problem = d.parse(*e.resolved[d.Name])
		if problem != "" {
			shown := *raw
			if d.Type == Password {
				shown = hidden
			}
			entry.Errors = append(entry.Errors, invalid(shown, shownName, e.discreet(d, ref, problem)))
			if d.Type == Class {
				break // one message is enough: the rest depends on the class
			}
		}

		judge(v)
	case given: // a JSON null
		v = value{null: true}
		judge(v)
		entry.Errors = append(entry.Errors, nullValue)
	case d.Required:
		v = value{null: true}
		entry.Errors = append(entry.Errors, fmt.Sprintf("Missing required configuration %q which has no default value.", shownName))
	case d.Default == nil:
		v = value{null: true}
	default:
		v, _ = d.parse(*d.Default)
	}

	e.values[d.Name] = v
	if entry.Value == nil {
		entry.Value = d.shown(v)
		if ref && !v.null && d.Type != Password {
			entry.Value = raw
		}
	}
	return entry
}

const nullValue = "Null value can not be supplied as the configuration value."

// discreet removes the values of references from a reason.
func (e *evaluation) discreet(d *Definition, ref bool, reason string) string {
	if !ref {
		return reason
	}
	switch d.Type {
	case Boolean, Int, Short, Long, Double:
		return "the referenced value is invalid: " + reason
	default:
		return "the referenced value is not allowed here"
	}
}

// fail adds a message to a key.
func (e *evaluation) fail(key, reason string) {
	shown := "null"
	if raw := e.props[key]; raw != nil {
		shown = *raw
	} else if v := e.get(key); !v.null {
		shown = v.text
	}
	e.message(key, invalid(shown, key, reason))
}

// wrong reports whether there is a message for a key with this prefix.
func (e *evaluation) wrong(prefix string) bool {
	return slices.ContainsFunc(e.report.Entries, func(x Entry) bool {
		return len(x.Errors) > 0 && strings.HasPrefix(x.Definition.Name, prefix)
	})
}

// scrub replaces values of references in a message by the references. It is a second safeguard: messages are built from
// values as submitted.
func (e *evaluation) scrub(msg string) string {
	for secret, ref := range e.secrets {
		if len(secret) >= 4 {
			msg = strings.ReplaceAll(msg, secret, ref)
		}
	}
	return msg
}

// shown returns the value of a key for messages, with references unresolved.
func (e *evaluation) shown(key string) string {
	if raw := e.props[key]; raw != nil && HasReference(*raw) {
		return *raw
	}
	return e.get(key).text
}

// message adds a message to the entry of a key, which it creates if necessary.
func (e *evaluation) message(key, msg string) {
	msg = e.scrub(msg)
	e.report.ErrorCount++
	for i := range e.report.Entries {
		if e.report.Entries[i].Definition.Name == key {
			e.report.Entries[i].Errors = append(e.report.Entries[i].Errors, msg)
			return
		}
	}

	e.report.Entries = append(e.report.Entries, Entry{
		Definition: plain(optional(key, String, Low, nil, "A key that is not defined.")),
		Value:      e.shownRaw(key),
		Errors:     []string{msg},
	})
}

func (e *evaluation) shownRaw(key string) *string {
	if SecretName(key) {
		return new(hidden)
	}
	return e.props[key]
}

// MayRefer reports whether a key may have references to secrets. Only passwords, keys of Kafka clients and of
// converters may, and lake.url, the address of a database and the properties of the Iceberg sink, which often differ between
// installations. All other values appear in statuses, paths and logs.
func MayRefer(key string) bool {
	key = PlainKey(key)
	return key == "lake.url" || NamesDatabase(key) || SecretName(key) || strings.Contains(key, ".override.") ||
		strings.Contains(key, ".converter.") || strings.HasPrefix(key, icebergPrefix)
}

// SecretName reports whether the value of an undefined key must be hidden, judged by its name.
func SecretName(key string) bool {
	if isTableSetting(key) { // The name of the table may contain any word.
		return false
	}

	k := strings.ToLower(PlainKey(key))
	if strings.Contains(k, "catalog.header") {
		return !strings.EqualFold(key, delegationHeaderKey)
	}

	return slices.ContainsFunc([]string{"password", "secret", "token", "jaas", "credential", "user.info", "private.key", "keystore.key",
		"key.pem", "passphrase", "api.key", "mask.salt", "account.key", "azure.sas.", "header.authorization",
		"connection-string"}, func(s string) bool {
		return strings.Contains(k, s)
	})
}
