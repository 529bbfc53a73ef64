package lakeformat

import (
	"encoding/json"
	"fmt"
	"time"
)

// This file describes the other writer's table that a silver table continues (silver.continue).
//
// At the switch, Sluice copies that table's files, and then reads Kafka from where the old writer has stopped. The new table *inherits* the
// old one's partitions, generated columns and sort order.

// An Origin has the second version only if it needs that. Release 0.7 would ignore what is inherited, and refuses that version.
const firstVersion, inheritingVersion = 1, 2

// FormatTimeOfDay returns the text in such a column for some microseconds since midnight.
func FormatTimeOfDay(us int64) string { return time.UnixMicro(us).UTC().Format("15:04:05.999999") }

// Takeover is the old table, as it was at the switch.
type Takeover struct {
	Version int `json:"version"`
	// Directory is the URL of the directory with the original files, with the parameters that open it. It is empty if there were none.
	Directory string `json:"directory,omitempty"`
	// IsShared means that the directory may have other files too.
	IsShared bool `json:"shared,omitempty"`
	// LastWriteMs is the time of the old table's last commit. Rows without a time of their own count their age from it.
	LastWriteMs int64 `json:"last_write_ms,omitempty"`
	// Entry is the UUID of an Iceberg table, and Snapshot the ID of the snapshot that was copied, or 0.
	Entry    string `json:"entry,omitempty"`
	Snapshot int64  `json:"snapshot,omitempty"`
	// Tables are the paths of all silver tables that take part in the switch. Kafka is read once all of them exist.
	Tables []string `json:"tables"`
	// Topics says where the old writer has stopped.
	Topics    map[string]TakeoverTopic `json:"topics,omitempty"`
	Inherited Inherited                `json:"inherited,omitzero"`
}

// TakeoverTopic has the next offset of each partition from which the old writer has read.
type TakeoverTopic struct {
	// ID is Kafka's ID of the topic, or empty. The offsets do not apply to another topic of the same name.
	ID      string          `json:"id,omitempty"`
	Offsets map[int32]int64 `json:"offsets"`
}

// Encode returns the value of Property.
func (o Takeover) Encode() string {
	o.Version = firstVersion
	if !o.Inherited.IsZero() {
		o.Version = inheritingVersion
	}

	text, _ := json.Marshal(o) // It cannot fail for texts and numbers.
	return string(text)
}

// TakeoverOf returns the Origin in the properties of a table, or nil if it continues no other table.
func TakeoverOf(properties map[string]string) (*Takeover, error) {
	text, ok := properties[PropContinued]
	if !ok {
		return nil, nil
	}

	var o Takeover
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return nil, fmt.Errorf("the table property %s is damaged: %w", PropContinued, err)
	}
	if o.Version != firstVersion && o.Version != inheritingVersion {
		return nil, fmt.Errorf("the table property %s was written by a newer release: upgrade this node", PropContinued)
	}
	return &o, nil
}
